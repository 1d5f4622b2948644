// Package ferry saves, checks and moves snapshot files on masters. It needs neither etcd, nor an API
// server, nor our program on the host.
//
// A snapshot travels compressed, continues where it stopped, and gets its name only with the right
// SHA-256. No work has a time limit: it fails when it stalls.
package ferry

import (
	"cmp"
	"context"
	"embed"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

//go:embed *.sh
var scripts embed.FS

// ferryScript changes files, and needs bash, coreutils and gzip. The other scripts only read.
var (
	ferryScript   = shell.Script(scripts, "ferry/ferry.sh", nil)
	surveyScript  = shell.Script(scripts, "ferry/survey.sh", nil)
	measureScript = shell.Script(scripts, "ferry/measure.sh", nil)

	inspectScript = shell.Script(scripts, "ferry/inspect.sh", shell.Values{"CONTENTS": shell.Quote([]string{contentsProgram})})
	//go:embed contents.pl
	contentsProgram string
)

// The exit codes of ferryScript.
const (
	exitWrongSum = 43
	exitInUse    = 47
)

// diskPatience is how long work on a host's disk may stand still. It covers the flush of a large file.
const diskPatience = 5 * time.Minute

// File is a snapshot that a host is to have.
type File struct {
	Path string
	Sum  string // SHA-256 of the whole file, in hex
	Size int64
}

// command calls a function of ferryScript. It always has an input, which lets the next holder of the lock end it.
func command(input string, args ...string) host.Command {
	return host.Command{Argv: append([]string{"bash", "-c", ferryScript, args[0]}, args...), Stdin: strings.NewReader(input)}
}

// call runs a function of ferryScript, and returns the words that it prints.
func call(ctx context.Context, h host.Host, input string, args ...string) ([]string, error) {
	out, err := h.Run(ctx, command(input, args...))
	return strings.Fields(string(out)), explain(err)
}

// scriptError is a *host.RunError without the script's text.
type scriptError struct{ *host.RunError }

func (e scriptError) Error() string {
	why := strings.TrimSpace(e.Stderr)
	if why == "" {
		why = fmt.Sprintf("exit code %d", e.Code)
	}
	return e.Host + ": " + strings.ReplaceAll(why, "\n", "; ")
}

func (e scriptError) Unwrap() error { return e.RunError }

func explain(err error) error {
	if failed, ran := errors.AsType[*host.RunError](err); ran {
		return scriptError{failed}
	}
	return err
}

func exited(err error, code int) bool {
	failed, ran := errors.AsType[*host.RunError](err)
	return ran && failed.Code == code
}

func decimal(n int64) string { return strconv.FormatInt(n, 10) }

// untilStall runs work as long as the stage progresses. The error of a stall names the work and the likely cause.
func untilStall(ctx context.Context, patience time.Duration, what, cause string, work func(context.Context) error) error {
	limited, cancel := phase.WithStallTimeout(ctx, patience, timing.SurveyTrips)
	defer cancel()
	err := work(limited)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		return fmt.Errorf("%s, but has made no progress for %s; %s", what, patience, cause)
	}
	return err
}

// Work is a long command on a host. Its progress is what the processes have read that have its files open.
type Work struct {
	What  string // a clause, such as "cp-1 saves the snapshot"
	Files string // the beginning of their paths
	Bytes int64  // that it reads in all
	Cause string // of a stall, besides a hanging disk; may be empty
	// Patience is how long it may stand still; 0 means five minutes.
	Patience time.Duration
}

// Follow runs the work, shows its progress with an estimate, and fails if it stalls.
func (w Work) Follow(ctx context.Context, h host.Reader, run func(context.Context) error) error {
	measure := func(ctx context.Context) (phase.Measure, error) {
		out, err := h.Query(ctx, "sh", "-c", measureScript, "snapshot-progress", w.Files)
		if err != nil {
			return phase.Measure{}, err
		}
		read, err := strconv.ParseInt(strings.TrimSpace(string(out)), 10, 64)
		return phase.Measure{What: w.What, Done: read, Total: w.Bytes}, err
	}
	cause := "the disk may be hanging"
	if w.Cause != "" {
		cause = w.Cause + ", or " + cause
	}
	return untilStall(ctx, cmp.Or(w.Patience, diskPatience), w.What, cause, phase.Tracked(phase.Check{Name: w.What, Run: run}, measure).Run)
}

// ErrInUse means that another run saves a snapshot into the same directory.
var ErrInUse = errors.New("another run saves a snapshot under the same name")

// Saving describes a snapshot that a master takes of its own member.
type Saving struct {
	Endpoint string // the member's URL on that host
	File     string // its directory is replaced
	Bytes    int64  // of the database
	// Expires, unless 0, makes the host delete the directory once it has been unused for so long.
	// An existing directory is then ErrInUse.
	Expires time.Duration
}

// Save writes a snapshot to the master's disk, and returns its size. etcd holds its read transaction only that long.
func Save(ctx context.Context, h host.Host, s Saving) (size int64, err error) {
	work := Work{What: h.Name() + " saves the snapshot", Files: s.File, Bytes: s.Bytes, Cause: "its etcd may have stopped sending"}
	err = work.Follow(ctx, h, func(ctx context.Context) error {
		said, err := call(ctx, h, "", "save", s.Endpoint, path.Join(kubehost.PKIDir, "etcd"), s.File, decimal(int64(s.Expires.Seconds())))
		if err != nil {
			return err
		}
		size, err = strconv.ParseInt(strings.Join(said, " "), 10, 64)
		return err
	})
	if exited(err, exitInUse) {
		err = ErrInUse
	}
	return size, err
}

// Link gives a host's file a second name, which costs no space on the same file system. It compares the sum, unless that is empty.
func Link(ctx context.Context, h host.Host, from string, to File) error {
	work := Work{What: h.Name() + " reads its copy of the snapshot", Files: to.Path, Bytes: to.Size}
	return work.Follow(ctx, h, func(ctx context.Context) error {
		_, err := call(ctx, h, "", "link", from, to.Path, to.Sum)
		return err
	})
}

// Commit renames a complete directory.
func Commit(ctx context.Context, h host.Host, draft, dir string) error {
	_, err := call(ctx, h, "", "commit", draft, dir)
	return err
}

// Remove deletes files and directories. A backup that is partly deleted has no manifest.
func Remove(ctx context.Context, h host.Host, paths ...string) error {
	if len(paths) == 0 {
		return nil
	}
	_, err := call(ctx, h, "", append([]string{"remove"}, paths...)...)
	return err
}

// receive completes a file on a host. send gets the number of bytes that are there, and a compression that the host reads.
func receive(ctx context.Context, h host.Host, f File, send func(ctx context.Context, offset int64, codec string) error) error {
	for first := true; ; first = false {
		said, err := call(ctx, h, "", "begin", f.Path, decimal(f.Size))
		if err != nil {
			return err
		}
		var offset int64
		var codec string
		if _, err := fmt.Sscan(strings.Join(said, " "), &offset, &codec); err != nil {
			return fmt.Errorf("%s: the size of %s: %w", h.Name(), f.Path, err)
		}
		if offset < f.Size {
			if err := send(ctx, offset, codec); err != nil {
				return err
			}
		}
		work := Work{What: h.Name() + " verifies the snapshot", Files: f.Path, Bytes: f.Size}
		err = work.Follow(ctx, h, func(ctx context.Context) error {
			_, err := call(ctx, h, "", "accept", f.Path, f.Sum)
			return err
		})
		// A loss of power may have damaged the part that was there. The host has deleted it.
		if damagedPart := offset > 0 && exited(err, exitWrongSum); !first || !damagedPart {
			return err
		}
	}
}
