package history

import (
	"bytes"
	"cmp"
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
)

//go:embed *.sh
var scripts embed.FS

// Operation summarizes one operation from the masters' journals.
type Operation struct {
	ID        string         `json:"id"`
	Command   string         `json:"command"`
	Operator  string         `json:"operator"`
	Cluster   string         `json:"cluster"`
	Version   string         `json:"version"`
	Inventory string         `json:"inventorySHA256"`
	Epoch     int            `json:"epoch"` // orders operations independently of clocks
	Began     time.Time      `json:"began"`
	Took      units.Seconds  `json:"tookSeconds"` // until the last recorded entry
	Result    session.Result `json:"result"`
	ExitCode  int            `json:"exitCode"`
	Error     string         `json:"error,omitempty"`
	// Phases lists the phases that failed or were interrupted, such as "cp-2: join".
	Phases    []string        `json:"phases,omitempty"`
	Changed   int             `json:"changed"`
	Unchanged int             `json:"unchanged"`
	On        []string        `json:"on"`                // masters that have its journal
	Entries   []session.Entry `json:"entries,omitempty"` // set only by Show
}

var journalsScript = shell.Script(scripts, "history/journals.sh", nil)

// List lists the operations recorded on reachable masters, newest first. It fails only
// if no master answers.
func List(ctx context.Context, s *session.Session) ([]Operation, error) {
	journals := newMergedJournals()
	err := queryMasters(ctx, s, func(ctx context.Context, ih inventory.Host, h host.Host) error {
		out, err := h.Query(ctx, "sh", "-c", journalsScript, "ha-install-journals", host.JournalDir)
		if err != nil {
			return err
		}
		id := ""
		for line := range bytes.Lines(out) {
			if name, ok := bytes.CutPrefix(line, []byte("= ")); ok {
				id = string(bytes.TrimSpace(name))
				journals.addJournal(ih.Name, id)
				continue
			}
			journals.addLine(id, line)
		}
		return journals.readLockHolder(ctx, h)
	})
	if err != nil {
		return nil, err
	}
	var all []Operation
	for id := range journals.entries {
		all = append(all, journals.summary(id))
	}
	slices.SortFunc(all, func(a, b Operation) int {
		return cmp.Or(cmp.Compare(b.Epoch, a.Epoch), b.Began.Compare(a.Began), cmp.Compare(b.ID, a.ID))
	})
	return all, nil
}

var operationID = regexp.MustCompile(`^[a-z0-9-]{1,100}$`)

// ErrNoOperation means that no reachable master has the operation's journal.
var ErrNoOperation = errors.New("no reachable master has a record of this operation")

// Show returns one operation with all its journal entries.
func Show(ctx context.Context, s *session.Session, id string) (Operation, error) {
	if !operationID.MatchString(id) {
		return Operation{}, fmt.Errorf("%q is not an operation ID; ha-install history INVENTORY lists them", id)
	}
	journals := newMergedJournals()
	err := queryMasters(ctx, s, func(ctx context.Context, ih inventory.Host, h host.Host) error {
		text, err := system.ReadOptional(ctx, h, host.JournalDir+"/"+id+".jsonl")
		if text == nil {
			return err
		}
		journals.addJournal(ih.Name, id)
		for line := range bytes.Lines(text) {
			journals.addLine(id, line)
		}
		return journals.readLockHolder(ctx, h)
	})
	if err != nil {
		return Operation{}, err
	}
	if journals.entries[id] == nil {
		return Operation{}, fmt.Errorf("%s: %w", id, ErrNoOperation)
	}
	p := journals.summary(id)
	p.Entries = journals.ordered(id)
	return p, nil
}

// queryMasters asks all reachable masters; it fails when none answers.
func queryMasters(ctx context.Context, s *session.Session, ask func(context.Context, inventory.Host, host.Host) error) error {
	answered, err := s.Where(ctx, s.Cluster.ControlPlanes(), func(ctx context.Context, ih inventory.Host, h host.Host) (bool, error) {
		return true, ask(ctx, ih, h)
	})
	if len(answered) > 0 {
		return nil
	}
	return &session.UnreachableError{Err: err}
}

// mergedJournals merges the journals of several masters.
type mergedJournals struct {
	mu      sync.Mutex
	entries map[string]map[int]session.Entry // by ID and number
	on      map[string][]string
	runs    map[string]bool // IDs of the operations that hold a lock
}

func newMergedJournals() *mergedJournals {
	return &mergedJournals{entries: map[string]map[int]session.Entry{}, on: map[string][]string{}, runs: map[string]bool{}}
}

func (g *mergedJournals) addJournal(name, id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.on[id] = append(g.on[id], name)
	if g.entries[id] == nil {
		g.entries[id] = map[int]session.Entry{}
	}
}

// addLine adds one journal line, ignoring a line truncated by a crash.
func (g *mergedJournals) addLine(id string, line []byte) {
	var e session.Entry
	if json.Unmarshal(line, &e) != nil || e.N == 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.entries[id] != nil {
		g.entries[id][e.N] = e
	}
}

func (g *mergedJournals) readLockHolder(ctx context.Context, h host.Host) error {
	by, err := h.Holder(ctx)
	if err != nil || by == nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.runs[by.Holder.Operation] = true
	return nil
}

// ordered returns an operation's entries in sequence.
func (g *mergedJournals) ordered(id string) []session.Entry {
	return slices.SortedFunc(maps.Values(g.entries[id]), func(a, b session.Entry) int { return cmp.Compare(a.N, b.N) })
}

func (g *mergedJournals) summary(id string) Operation {
	p := summarizeEntries(g.ordered(id), g.runs[id])
	p.ID, p.On = id, slices.Sorted(slices.Values(g.on[id]))
	return p
}

// summarizeEntries summarizes an operation's entries. Without an end entry, the operation is
// running if it holds the lock. Otherwise its process died or lost contact with every master.
func summarizeEntries(entries []session.Entry, holds bool) Operation {
	p := Operation{Result: session.ResultBrokeOff}
	if holds {
		p.Result = session.ResultRunning
	}
	var open []string
	for _, e := range entries {
		if p.Began.IsZero() {
			p.Began = e.Time
		}
		p.Took = units.Seconds(e.Time.Sub(p.Began))
		name := phase.Phase{Name: e.Phase, Host: e.Host}.ID()
		switch e.Kind {
		case session.EntryBegin:
			if b := e.Begin; b != nil {
				p.Epoch, p.Command, p.Operator, p.Cluster, p.Version, p.Inventory = b.Epoch, b.Command, b.Operator, b.Cluster, b.Version, b.InventorySHA256
			}
		case session.EntryEnd:
			if x := e.End; x != nil {
				p.Result, p.ExitCode, p.Error, p.Phases, p.Changed, p.Unchanged = x.Result, x.ExitCode, x.Error, x.Phases, x.Changed, x.Unchanged
				return p
			}
		case phase.Started:
			open = append(open, name)
		case phase.Finished:
			p.Changed++
		case phase.Skipped:
			p.Unchanged++
		case phase.Failed:
			p.Phases = append(p.Phases, name)
		}
		if phaseEndKinds[e.Kind] {
			open = slices.DeleteFunc(open, func(o string) bool { return o == name })
		}
	}
	p.Phases = append(p.Phases, open...)
	return p
}

// phaseEndKinds holds the event kinds that end a phase.
var phaseEndKinds = map[phase.EventKind]bool{phase.Finished: true, phase.Skipped: true, phase.Failed: true, phase.Stopped: true}

// Where returns the failed or interrupted phases, separated by commas.
func (p Operation) Where() string { return strings.Join(p.Phases, ", ") }
