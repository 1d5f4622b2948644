package session

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// Entry is one line of an operation's journal. A journal has a begin entry, the run's
// events in order, and an end entry. Secrets are hidden when it is written.
type Entry struct {
	N int `json:"n"` // sequence number from 1; a duplicate is a resent line
	phase.Event
	Begin *BeginRecord `json:"begin,omitempty"`
	End   *EndRecord   `json:"end,omitempty"`
}

// The kinds of the first and last entry. Other entries have their event's kind.
const (
	EntryBegin phase.EventKind = "begin"
	EntryEnd   phase.EventKind = "end"
)

// BeginRecord records who started which operation.
type BeginRecord struct {
	host.Holder
	Epoch           int    `json:"epoch"` // orders operations independently of clocks
	Cluster         string `json:"cluster"`
	Version         string `json:"version"`
	InventorySHA256 string `json:"inventorySHA256"`
}

// Result says how an operation ended.
type Result string

// The results. The last two are never written: readers infer them when the end entry is missing.
const (
	ResultDone        Result = "done"
	ResultFailed      Result = "failed"
	ResultStopped     Result = "stopped"     // at a safe point, on request
	ResultInterrupted Result = "interrupted" // without waiting for a safe point
	ResultTakenOver   Result = "taken over"  // by another operation
	ResultRunning     Result = "running"     // it holds the lock now
	ResultBrokeOff    Result = "broke off"   // its process or machine died
)

// EndRecord is how an operation ended.
type EndRecord struct {
	Result    Result   `json:"result"`
	ExitCode  int      `json:"exitCode"`
	Error     string   `json:"error,omitempty"`
	Phases    []string `json:"phases,omitempty"` // that failed: "cp-2: join"
	Changed   int      `json:"changed"`
	Unchanged int      `json:"unchanged"`
}

// journal records a run's events on every master.
type journal struct {
	to []host.Lock

	mu           sync.Mutex
	n            int
	synced       int // last entry that must reach a disk
	acked        int // last entry that a master acknowledged
	ackSignal    chan struct{}
	unresponsive bool // the last wait for an acknowledgement timed out
	failed       []string
}

func newJournal() *journal { return &journal{ackSignal: make(chan struct{}, 1)} }

// write adds an entry. Set sync if it must survive a crash.
func (j *journal) write(e Entry, sync bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.n++
	e.N = j.n
	line, err := json.Marshal(e)
	if err != nil {
		return // the types have nothing that cannot be encoded
	}
	line = redact.Bytes(line)
	if sync {
		j.synced = j.n
	}
	for _, h := range j.to {
		h.Note(j.n, string(line), sync)
	}
}

// event records an event, unless it only shows progress.
func (j *journal) event(e phase.Event) {
	e.Data, e.Stages = nil, nil // the message says the same
	switch e.Kind {
	case phase.Progress, phase.Waiting, phase.Workflow:
		return
	case phase.Failed:
		j.mu.Lock()
		j.failed = append(j.failed, phase.Phase{Name: e.Phase, Host: e.Host}.ID())
		j.mu.Unlock()
	}
	j.write(Entry{Event: e}, e.Kind != phase.Output && e.Kind != phase.Skipped && e.Kind != phase.Notice)
}

// acknowledge records that a master acknowledged entry n.
func (j *journal) acknowledge(n int) {
	j.mu.Lock()
	j.acked, j.unresponsive = max(j.acked, n), false
	j.mu.Unlock()
	select {
	case j.ackSignal <- struct{}{}:
	default: // a signal is already pending
	}
}

// journalSyncTimeout limits how long a change waits for the journal. Full or slow disks must not
// block a repair.
const journalSyncTimeout = time.Second

// awaitSynced waits, up to journalSyncTimeout, until one master has the start of the running
// phases on disk.
func (j *journal) awaitSynced(ctx context.Context) {
	late := time.NewTimer(timing.LinkOf(ctx).Allow(journalSyncTimeout, timing.CallTrips))
	defer late.Stop()
	for {
		j.mu.Lock()
		enough := j.acked >= j.synced || j.unresponsive || len(j.to) == 0
		j.mu.Unlock()
		if enough {
			return
		}
		select {
		case <-j.ackSignal:
		case <-time.After(journalSyncPoll): // another waiter may have consumed the signal
		case <-ctx.Done():
			return
		case <-late.C:
			j.mu.Lock()
			j.unresponsive = true
			j.mu.Unlock()
			return
		}
	}
}

const journalSyncPoll = 10 * time.Millisecond

// begin writes the first line.
func (j *journal) begin(s *Session, who host.Holder, epoch int) {
	op := s.Operation
	j.write(Entry{
		Event: phase.Event{Time: time.Now().UTC(), Kind: EntryBegin},
		Begin: &BeginRecord{
			Holder: who, Epoch: epoch, Cluster: s.Cluster.Metadata.Name, Version: op.Version,
			InventorySHA256: op.InventorySHA256,
		},
	}, true)
}

// end writes the last line and waits up to flushBudget for it to arrive.
func (j *journal) end(ctx context.Context, s *Session, tally phase.Tally, err error) {
	e := EndRecord{Result: resultOf(err), Changed: tally.Changed, Unchanged: tally.Skipped, Phases: j.failed}
	if err != nil {
		e.Error, e.ExitCode = err.Error(), 1
		if s.Operation.ExitCode != nil {
			e.ExitCode = s.Operation.ExitCode(err)
		}
	}
	j.write(Entry{Event: phase.Event{Time: time.Now().UTC(), Kind: EntryEnd}, End: &e}, true)
	ctx, cancel := timing.WithTimeout(context.WithoutCancel(ctx), flushBudget, timing.HandshakeTrips)
	defer cancel()
	parallel.Range(j.to, func(_ int, h host.Lock) {
		_ = h.Flush(ctx) // if one master misses the end, the others have it
	})
}

// flushBudget limits the wait for the last line to be written.
const flushBudget = 3 * time.Second

func resultOf(err error) Result {
	switch {
	case err == nil:
		return ResultDone
	case errors.As(err, new(*host.FencedError)):
		return ResultTakenOver
	case errors.As(err, new(*phase.StoppedError)):
		return ResultStopped
	case errors.Is(err, context.Canceled):
		return ResultInterrupted
	}
	return ResultFailed
}

// listen subscribes the journal to the runner's events, keeping any existing listener.
func (j *journal) listen(run *phase.Runner) {
	others := run.Events
	run.Events = func(e phase.Event) {
		j.event(e)
		if others != nil {
			others(e)
		}
	}
}
