package gatekeeper

import (
	"encoding/json"
	"fmt"

	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/applied"
)

// StartedFile has the record of the last shutdown that was started. It outvotes ShutdownFile on a master that
// was away at that start. Earlier releases take any ShutdownFile for a shutdown, so it cannot say so itself.
const StartedFile = layout.StateDir + "/owed/started.json"

// ShutdownRecord says who has shut the cluster down.
type ShutdownRecord struct {
	applied.Run
	// Serial counts the cluster's shutdowns. It is 0 in the record of an earlier release.
	Serial int `json:"serial,omitempty"`
}

// after reports whether r is the later of two shutdowns. Only a record without a serial is judged by the clock.
func (r ShutdownRecord) after(other ShutdownRecord) bool {
	if r.Serial == 0 || other.Serial == 0 {
		return r.At.After(other.At)
	}
	return r.Serial > other.Serial
}

// latestShutdown returns the most recent of the masters' records in a file. content is nil if no master has one.
func (f *finder) latestShutdown(path string) (latest ShutdownRecord, content []byte) {
	for _, m := range f.masters {
		own, there := m.is.files[path]
		var record ShutdownRecord
		_ = json.Unmarshal(own, &record) // a damaged record counts as the oldest
		if there && (content == nil || record.after(latest)) {
			latest, content = record, append([]byte{}, own...)
		}
	}
	return latest, content
}

func (f *finder) shutdown() {
	started, wasStarted := f.latestShutdown(StartedFile)
	record, content := f.latestShutdown(ShutdownFile)
	if content == nil || wasStarted != nil && !record.after(started) {
		f.LastShutdown = started
		return
	}
	f.LastShutdown, f.Records[ShutdownFile] = record, content
	f.LastShutdown.Serial = max(record.Serial, started.Serial+1)
	f.add(Shutdown, advice.New(StartCommand), failure.ConflictError{
		What: fmt.Sprintf("the cluster was shut down %s, and has not been started", record.Run), Why: "its Nodes take no pods", Run: StartCommand,
	})
}
