package watch

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/alert"
	"github.com/ha-install/ha-install/provision/base/atomicfile"
	"github.com/ha-install/ha-install/templates"
)

// saved is what outlasts the process, also without etcd.
type saved struct {
	Ledger  alert.Ledger `json:"alerts"`
	Planned bool         `json:"planned,omitempty"` // an operation held this master
	Trial   bool         `json:"trial,omitempty"`
}

// fileState is what the two files hold. Each is written only when it would change, and the state also once a minute.
type fileState struct {
	ledger []byte
	state  schedule.State
}

func (o Options) path(file string) string { return filepath.Join(o.Root, file) }

// load drops the ledger of a master that has been off for long. The others have forgotten how its alerts ended.
func (w *Watcher) load(now time.Time) (s saved) {
	data, _ := os.ReadFile(w.path(templates.AlertsLedgerPath)) // etcd has the ledger, too
	state, _ := schedule.ReadState(w.path(templates.AlertsStatePath))
	if json.Unmarshal(data, &s) != nil || s.Ledger == nil || now.Sub(state.At) > alert.Memory {
		s.Ledger = alert.Ledger{}
	}
	return s
}

// save goes on after an error, because a full disk must still be told. outcome says what this master does.
func (w *Watcher) save(now time.Time, outcome string) {
	trouble := w.courier.trouble(now)
	w.mu.Lock()
	if w.serveErr != nil {
		trouble = append(trouble, "cannot serve its metrics: "+w.serveErr.Error())
	}
	w.mu.Unlock()
	state := schedule.State{At: now.UTC(), Outcome: outcome, Err: strings.Join(trouble, "; ")}
	was := w.files.state
	changed := state.Outcome != was.Outcome || state.Err != was.Err || state.At.Sub(was.At) >= minutely
	if changed && state.Write(w.path(templates.AlertsStatePath)) == nil {
		w.files.state = state
	}
	ledger, _ := json.Marshal(w.saved) // it has nothing that cannot be encoded
	if !bytes.Equal(ledger, w.files.ledger) && atomicfile.Write(w.path(templates.AlertsLedgerPath), ledger) == nil {
		w.files.ledger = ledger
	}
}
