package host

import (
	"context"
	"fmt"
	"time"
)

// Locker is a host that one operation at a time can hold.
type Locker interface {
	// Lock locks the host for an operation without waiting; it returns *BusyError if another
	// operation holds it. The lock lasts until Release, while this process is alive, awake and
	// connected (see LockExpiry). After a lost connection it reconnects and locks again.
	Lock(ctx context.Context, who Holder, hooks LockHooks) (Lock, error)
	// Holder says who holds the host now, as a *BusyError; nil for nobody. It
	// changes nothing.
	Holder(ctx context.Context) (*BusyError, error)
}

// JournalDir is where a host keeps the journals of operations, one file
// "<ID>.jsonl" for each of the last fifty.
const JournalDir = "/var/lib/ha-install/journal"

// LockDir is where a host keeps its lock. The first word of the file "holder" in
// it is the process that holds the host for its operator.
const LockDir = "/var/lib/ha-install/lock"

// Lock is an acquired host lock.
type Lock interface {
	// Epoch is the host's epoch (its fencing token) when the lock was taken; "0" for none.
	Epoch() string
	// Raise sets a new epoch. From then on the host checks the epoch within every Writer
	// command; a mismatch gives *FencedError. Raise waits for running commands of an earlier
	// operation, and returns *WorkingError if they take too long.
	Raise(ctx context.Context, epoch string) error
	// Fresh reports whether the lock cannot have expired yet: the last acknowledged heartbeat
	// is recent by both the monotonic and the wall clock.
	Fresh() bool
	// Note queues a line for the operation's journal on the host, and resends it after a lost
	// connection; n counts from 1. With sync, the line is on disk before LockHooks.Noted is
	// called.
	Note(n int, line string, sync bool)
	// Flush waits until all notes are acknowledged, or for ctx.
	Flush(ctx context.Context) error
	// Release unlocks the host.
	Release()
}

// LockHooks are callbacks of a Lock, called from other goroutines. Any may be nil.
type LockHooks struct {
	// Before runs before each change to the host; an error cancels the change.
	Before func(context.Context) error
	// Fenced is called when the host turns out to have another epoch.
	Fenced func(*FencedError)
	// Noted receives the number of the newest acknowledged note.
	Noted func(n int)
}

// Holder says who holds a host. It is shown to others and kept on the host: no
// secret may be in it.
type Holder struct {
	Operation string    `json:"operation"` // its ID: a-z, 0-9 and '-'
	Command   string    `json:"command"`   // "ha-install apply prod.yaml"
	Operator  string    `json:"operator"`  // "ops@laptop"
	PID       int       `json:"pid"`
	Since     time.Time `json:"since"` // by the operator's clock
}

func (h Holder) String() string {
	if h.Operation == "" {
		return "an unknown operator"
	}
	return fmt.Sprintf("%s (%s, pid %d)", h.Operator, h.Command, h.PID)
}

// LockExpiry is how long a host keeps the lock without a heartbeat.
const LockExpiry = 15 * time.Second

// BusyError means that another operation holds the host.
type BusyError struct {
	Host   string
	Holder Holder
	Age    time.Duration // since it took the lock, by the host's clock
}

func (e *BusyError) Error() string {
	return fmt.Sprintf("%s: held by %s for %s", e.Host, e.Holder, e.Age)
}

// FencedError means that another operation has taken the host over. Nothing
// was done.
type FencedError struct {
	Host string
	By   Holder // of the new operation; empty when the host cannot say
}

func (e *FencedError) Error() string {
	if e.By.Operation == "" {
		return e.Host + ": the host no longer knows of this operation: it was reinstalled, or /var/lib/ha-install was removed"
	}
	return fmt.Sprintf("%s: another operation took over: %s, started %s", e.Host, e.By, e.By.Since.Local().Format(time.DateTime))
}

// WorkingError means that commands of an earlier operation are still running.
type WorkingError struct {
	Host string
	What string // "PID COMMAND; ..."
}

func (e *WorkingError) Error() string {
	return fmt.Sprintf("%s: commands of an earlier operation are still running: %s", e.Host, e.What)
}

// StepsDir has a directory for each detached step, with its output and exit status.
const StepsDir = "/var/lib/ha-install/steps"

// ToolDir is the last directory in the PATH of every command.
const ToolDir = "/var/lib/ha-install/bin"
