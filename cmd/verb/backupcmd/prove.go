package backupcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/boot"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

const proveHelp = `--prove is the test restore for cron or CI. It judges each place alone: each S3 or SFTP
destination, and the masters together. This machine counts only if there is no other
place. From each place it fetches the newest backup, opens its keys, replays the log of
changes, and compares the result with the running cluster. It then boots that result, and
compares what the API server serves with what etcd stores. It prints one line for each
place, and keeps no files. It fails with 15 if a place is empty, damaged, overdue or
without keys, or if its log is cut or has stopped. It fails with 18 if a place cannot be
read. --offline leaves out the masters, and compares the replay with a later backup.`

// Proof is what --prove adds to the output of `backup verify -o json`.
type Proof struct {
	Passed   bool         `json:"passed"`
	Place    string       `json:"place"` // the first of Places, which the field boot describes
	Problems []string     `json:"problems"`
	Places   []PlaceProof `json:"places"`
}

// PlaceProof is the result for one place. The fields that describe the restore are empty if the place gives none.
type PlaceProof struct {
	Place    string    `json:"place"`
	Passed   bool      `json:"passed"`
	Problem  string    `json:"problem,omitempty"`
	Backup   string    `json:"backup,omitempty"` // the name of the full backup
	Revision int64     `json:"revision,omitempty"`
	Time     time.Time `json:"time,omitzero"` // of that revision
	// Compared says what the replay of the log has matched. Uncompared means that there was a replay, and nothing to match.
	Compared   string       `json:"compared,omitempty"`
	Uncompared bool         `json:"uncompared,omitempty"`
	Boot       *boot.Result `json:"boot,omitempty"`
}

// proofRun is one run of `backup verify --prove`.
type proofRun struct {
	c       *cobra.Command
	set     backupSet
	want    backup.Expected
	offline bool
	boot    boot.Options

	reports []backup.Report
	booted  map[string]boot.Result // by the checksums of the snapshot and the keys
	notLive error                  // why the running cluster could not be read
}

// provePlace returns why a place would not bring the cluster back.
func (p *proofRun) provePlace(at place, result *PlaceProof) (err error) {
	o := at.options
	o.Expected, o.Tell = p.want, func(text string) { p.boot.Tell(at.name + ": " + text) }
	remove := func() error { return nil }
	defer func() { err = errors.Join(err, remove()) }()
	o.Scratch = func(bytes int64) (string, error) {
		dir, removeDir, err := boot.TempDir(2 * bytes) // the backup, and what the log makes of it
		if err == nil {
			remove = removeDir
		}
		return dir, err
	}
	proof, err := snapshot.ProvePlace(p.c.Context(), p.want.Cluster, at.locations, o)
	p.reports = append(p.reports, proof.Reports...)
	if err = p.withExitCode(at, err); proof.Backup.Path == "" {
		return err
	}
	m := proof.Backup.Manifest
	result.Backup, result.Revision, result.Time = backup.Name(m.Time), m.Snapshot.Revision, m.Moment().UTC()
	if m.Derived != nil {
		result.Backup = m.Derived.Base
	}
	result.Compared, result.Uncompared = proof.Compared, proof.Uncompared
	if err == nil && proof.Uncompared && !p.offline {
		why := cmp.Or(p.notLive, errors.New("the backup is newer than the look at the cluster; run the proof again"))
		err = &placeError{exitcode.ErrCopies, fmt.Errorf("the replay of its log was compared with nothing: %w", why)}
	}
	return errors.Join(err, p.bootOnce(proof.Backup, result))
}

// bootOnce boots a backup, unless another place has given the same.
func (p *proofRun) bootOnce(e backup.Entry, result *PlaceProof) error {
	sums := e.Manifest.Snapshot.SHA256 + cmp.Or(e.Manifest.Keys, &backup.Keys{}).SHA256
	booted, known := p.booted[sums]
	if !known {
		o := p.boot
		o.Backup = e
		var err error
		if booted, err = testRestore(p.c, o); err != nil {
			return err
		}
		p.booted[sums] = booted
	}
	result.Boot = &booted
	if err := booted.Complete(); err != nil {
		return &placeError{exitcode.ErrDamaged, err}
	}
	return nil
}

// placeError gives an error the exit code of kind. It hides the codes of its causes, such as that of a host which is off.
type placeError struct{ kind, cause error }

func (e *placeError) Error() string { return e.cause.Error() }

func (e *placeError) Unwrap() error { return e.kind }

func (p *proofRun) withExitCode(at place, err error) error {
	switch {
	case err == nil || p.c.Context().Err() != nil || errors.As(err, new(*backup.LocalError)) || errors.As(err, new(*backup.DamagedError)):
		return err
	case errors.Is(err, snapshot.ErrPlaceLocked) && !backup.Named(p.want.Openers):
		return &exitcode.UsageError{Err: fmt.Errorf("%w; name the one that does with --identity or --passphrase-file", err)}
	case errors.Is(err, snapshot.ErrPlaceUnread):
		return &placeError{exitcode.ErrCopies, err}
	case errors.Is(err, snapshot.ErrPlaceEmpty) && at.isLocal:
		return fmt.Errorf("%w here, and no other place for one; `ha-install backup create INVENTORY` makes one", ErrNoBackup)
	}
	return &placeError{exitcode.ErrDamaged, err}
}

// prove runs the proof and prints it, also if it has failed.
func (p *proofRun) prove(output string, byNamespace bool) error {
	places, end := p.places()
	defer end()
	p.reports, p.booted = []backup.Report{}, map[string]boot.Result{}
	proof := &Proof{Place: places[0].name, Problems: []string{}}
	var failed error
	for _, at := range places {
		result := PlaceProof{Place: at.name, Passed: true}
		if err := p.provePlace(at, &result); err != nil {
			result.Passed, result.Problem = false, err.Error()
			proof.Problems = append(proof.Problems, at.name+": "+result.Problem)
			failed = errors.Join(failed, fmt.Errorf("%s: %w", at.name, err))
		}
		if err := p.c.Context().Err(); err != nil {
			return err
		}
		proof.Places = append(proof.Places, result)
	}
	proof.Passed = failed == nil
	out := p.c.OutOrStdout()
	if output == "json" {
		return errors.Join(failed, format.WriteJSON(out, VerifyOutput{Backups: p.reports, Boot: proof.Places[0].Boot, Proof: proof}))
	}
	renderVerified(out, p.reports)
	return errors.Join(failed, renderPlaces(out, proof.Places, byNamespace))
}

// renderPlaces prints the objects of the first boot and of each that is incomplete, and then one line for each place.
func renderPlaces(out io.Writer, places []PlaceProof, byNamespace bool) error {
	shown := false
	for _, at := range places {
		if at.Boot == nil || shown && at.Boot.Complete() == nil {
			continue
		}
		shown = true
		fmt.Fprintln(out)
		if err := at.Boot.Write(out, byNamespace); err != nil {
			return err
		}
	}
	for _, at := range places {
		fmt.Fprintln(out, at.line())
	}
	return nil
}

func (at PlaceProof) line() string {
	restored := fmt.Sprintf("revision %d of %s", at.Revision, at.Time.Format(time.DateTime+"Z"))
	if !at.Passed {
		text := fmt.Sprintf("FAILED    %s: %s", at.Place, strings.Join(strings.Fields(strings.ReplaceAll(at.Problem, ":\n", ": ")), " "))
		if at.Boot != nil && at.Boot.Complete() == nil {
			text += "; it does restore " + restored
		}
		return text
	}
	text := fmt.Sprintf("proved    all %d stored objects of the backup at %s can be read: %s", at.Boot.Stored, at.Place, restored)
	switch {
	case at.Uncompared:
		text += "; the replay of its log was NOT COMPARED, because no two backups are joined by it and --offline leaves out the cluster"
	case at.Compared != "":
		text += "; " + at.Compared
	}
	return text
}
