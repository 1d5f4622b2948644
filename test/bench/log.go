package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/workflow/drill/probe"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/lab"
	"github.com/ha-install/ha-install/test/lab/weight"
)

// loggedChanges is the number of changes that the part log restores. A flag sets it.
var loggedChanges = 1_000_000

const (
	// The recorders run in every other window, so that a drift of the machine's speed meets both sides.
	logWindows = 20
	logWindow  = 10 * time.Second
	// recorderStart is left out before each window. A recorder catches up in it.
	recorderStart = 2 * time.Second
)

// window is a time in which the recorders ran, or did not.
type window struct {
	from, to time.Time
	logged   bool
	used     time.Duration // the CPU time of the busiest recorder
}

// logCost is what the log of changes costs.
type logCost struct {
	windows       []window
	writes        []probe.Sample
	fromLog, full time.Duration // the restores
}

// logRows prints what the log costs the clients, the masters and a restore. It leaves the masters recording.
func (b *bench) logRows(ctx context.Context, w io.Writer) error {
	if _, err := b.bare(ctx); err != nil {
		return err
	}
	path := filepath.Join(b.dir, "logged.yaml")
	if err := b.lab.WriteInventory(path, lab.InventoryOptions{Failover: b.speed}); err != nil {
		return err
	}
	if _, err := b.logged(ctx, "apply", path); err != nil {
		return err
	}
	var cost logCost
	if err := b.awaitSaved(ctx, path, 1); err != nil {
		return err
	}
	if err := b.timeWrites(ctx, &cost); err != nil {
		return err
	}
	if err := b.timeRestores(ctx, path, &cost); err != nil {
		return err
	}
	return cost.table(w)
}

// awaitSaved waits until status counts a revision as safe on the masters, which needs a backup before it.
func (b *bench) awaitSaved(ctx context.Context, path string, revision int64) error {
	return lab.Await(ctx, "the log to be safe", 5*time.Minute, func(ctx context.Context) error {
		out, err := exec.CommandContext(ctx, b.binary, "status", "--output", "json", path).Output()
		var st struct{ ChangeLog []struct{ Revision int64 } }
		if err = errors.Join(err, json.Unmarshal(out, &st)); err != nil {
			return err
		}
		if len(st.ChangeLog) == 0 || st.ChangeLog[0].Revision < revision {
			return fmt.Errorf("status says %+v", st.ChangeLog)
		}
		return nil
	})
}

func (b *bench) timeWrites(ctx context.Context, cost *logCost) error {
	endpoint, err := b.endpoint(ctx)
	if err != nil {
		return err
	}
	if _, err := settle(ctx); err != nil {
		return err
	}
	cs, err := startPatient(ctx, endpoint)
	if err != nil {
		return err
	}
	defer cs.abandon()
	for i := range logWindows {
		w, err := b.passWindow(ctx, i%2 == 1)
		if err != nil {
			return err
		}
		cost.windows = append(cost.windows, w)
	}
	fresh, lasting, err := cs.stop(ctx)
	cost.writes = slices.Concat(fresh.Samples, lasting.Samples)
	return err
}

func (b *bench) passWindow(ctx context.Context, logged bool) (w window, _ error) {
	verb := "stop"
	if logged {
		verb = "start"
	}
	for _, name := range b.result.masters {
		if _, err := b.lab.Exec(ctx, name, "systemctl", verb, templates.LogService); err != nil {
			return w, err
		}
	}
	phase.Pause(ctx, recorderStart)
	before, err := b.recordersUsed(ctx)
	if err != nil {
		return w, err
	}
	w = window{from: time.Now(), logged: logged}
	phase.Pause(ctx, logWindow)
	w.to = time.Now()
	after, err := b.recordersUsed(ctx)
	for i := range after {
		w.used = max(w.used, after[i]-before[i])
	}
	return w, err
}

// recorderTime prints the nanoseconds of CPU time that a unit's process has used, or 0 without one.
const recorderTime = `cat /proc/"$(systemctl show --property MainPID --value "$1")"/task/*/schedstat 2>/dev/null | awk '{ns += $1} END {printf "%.0f", ns}'`

func (b *bench) recordersUsed(ctx context.Context) (all []time.Duration, _ error) {
	for _, name := range b.result.masters {
		out, err := b.lab.Exec(ctx, name, "sh", "-c", recorderTime, "sh", templates.LogService)
		if err != nil {
			return nil, err
		}
		ns, err := strconv.ParseInt(string(out), 10, 64)
		if err != nil {
			return nil, err
		}
		all = append(all, time.Duration(ns))
	}
	return all, nil
}

// timeRestores restores one state twice: from the first backup and the log, and from a full backup without history.
func (b *bench) timeRestores(ctx context.Context, path string, cost *logCost) error {
	store, err := os.MkdirTemp(b.dir, "backups-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(store) }()
	revision, err := weight.Churn(ctx, b.lab, b.result.masters, loggedChanges)
	if err != nil {
		return err
	}
	say("%d changes have led to revision %d", loggedChanges, revision)
	if err := b.awaitSaved(ctx, path, revision); err != nil {
		return err
	}
	if err := weight.Compact(ctx, b.lab, b.result.masters, revision); err != nil {
		return err
	}
	if _, err := b.logged(ctx, "etcd", "defragment", "--all", path); err != nil {
		return err
	}
	full := filepath.Join(store, "full")
	if _, err := b.logged(ctx, "backup", "create", "--directory", full, path); err != nil {
		return err
	}
	name, err := newest(full)
	if err != nil {
		return err
	}
	restore := func(source ...string) (time.Duration, error) {
		if _, err := settle(ctx); err != nil {
			return 0, err
		}
		r, err := b.logged(ctx, slices.Concat([]string{"restore", "--again", "--confirm", clusterName, "--backup-directory", store}, source, []string{path})...)
		say("restore %s: %s", source[0], r.cost())
		return r.took, err
	}
	if cost.fromLog, err = restore("--at", fmt.Sprint(revision)); err != nil {
		return err
	}
	if derived, _ := filepath.Glob(filepath.Join(store, clusterName, "*", "manifest.json")); !slices.ContainsFunc(derived, isDerived) {
		return errors.New("the restore has not used the log")
	}
	cost.full, err = restore("--from", filepath.Join(full, clusterName, name))
	return err
}

func isDerived(manifest string) bool {
	text, _ := os.ReadFile(manifest) // one that cannot be read proves nothing
	return strings.Contains(string(text), `"derived"`)
}

// latencies returns the sorted times of the writes that were sent with the log, or without it.
func (c logCost) latencies(logged bool) (all []time.Duration) {
	for _, s := range c.writes {
		within := func(w window) bool { return w.logged == logged && s.At.After(w.from) && s.At.Before(w.to) }
		if !s.Read && slices.ContainsFunc(c.windows, within) {
			all = append(all, s.Took)
		}
	}
	slices.Sort(all)
	return all
}

func (c logCost) table(w io.Writer) error {
	without, with := c.latencies(false), c.latencies(true)
	if len(without) == 0 || len(with) == 0 {
		return errors.New("the clients have not written")
	}
	var table strings.Builder
	table.WriteString("\n| The log of changes | without | with | ratio |\n|---|---:|---:|---:|\n")
	for _, percentile := range []int{50, 99} {
		before, after := without[len(without)*percentile/100], with[len(with)*percentile/100]
		fmt.Fprintf(&table, "| percentile %d of %d and %d writes | %s | %s | %.2f |\n",
			percentile, len(without), len(with), before.Round(10*time.Microsecond), after.Round(10*time.Microsecond), after.Seconds()/before.Seconds())
	}
	var used, ran time.Duration
	for _, w := range c.windows {
		if w.logged {
			used += w.used
			ran += w.to.Sub(w.from)
		}
	}
	fmt.Fprintf(&table, "| the busiest recorder's share of a core | | %.2f %% | |\n", 100*used.Seconds()/ran.Seconds())
	fmt.Fprintf(&table, "| `restore` after %d changes | %s | %s | %.2f |\n",
		loggedChanges, seconds(c.full), seconds(c.fromLog), c.fromLog.Seconds()/c.full.Seconds())
	_, err := io.WriteString(w, table.String())
	return err
}
