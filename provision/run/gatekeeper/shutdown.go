package gatekeeper

import (
	"fmt"

	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/run/state"
)

func (f *finder) shutdown() {
	started, _ := latest(f, state.StartRecord)
	if started != nil {
		f.LastShutdown = *started
	}
	record, content := latest(f, state.ShutdownRecord)
	if record == nil || started != nil && !record.After(started) {
		return
	}
	record.Serial = max(record.Serial, f.LastShutdown.Serial+1)
	f.LastShutdown, f.Records[state.ShutdownRecord.Path] = *record, content
	f.add(Shutdown, advice.New(StartCommand), failure.ConflictError{
		What: fmt.Sprintf("the cluster was shut down %s, and has not been started", record.Run), Why: "its Nodes take no pods", Run: StartCommand,
	})
}
