package walk

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// Operator runs commands on one simulated cluster, and checks what must hold after each.
type Operator struct {
	World *sim.World
	// Files are the inventories so far, the current one last.
	Files []*inventory.Cluster
	// Said has the notices, warnings and prompts of the last command.
	Said string
	// ExitCode is that of the last command.
	ExitCode int
	// Wrong lists the broken promises.
	Wrong []string
	// Transcript has every command and event, and how each ended.
	Transcript []string
	// Identities is the directory in which the operator's machine keeps the identities of clusters.
	Identities string

	t       *testing.T
	sites   *Sites
	number  int64 // among the operators of its Sites
	all     *inventory.Cluster
	spare   int // the number of the next master that was never used
	books   books
	newest  string
	logs    bool // see KeepLog
	rebuilt bool // from a snapshot
	changed bool // by the last command
	points  int  // the cut points of the last command
	steps   []Step
	disks   []*sim.Disks // from before each command
	byHand  []lostFile
	oddKeys []string // the masters that were given another key for tokens
	tally   *Tally

	editsByHand bool
}

// Step is one command or event of a walk. A Step with only a File names the current inventory.
type Step struct {
	Line string // a command, with the word INVENTORY; a restore's is of the newest backup
	File *inventory.Cluster
	// Killed commands had last finished KilledAfter, a phase's ID, or none if it is "".
	Killed      bool
	KilledAfter string
	Failed      bool

	Off, On, Reinstalled string // the host of an event
}

// Start calls f with an operator of a new cluster, on a fake clock.
func (s *Sites) Start(t *testing.T, l Layout, f func(*testing.T, *Operator)) {
	t.Helper()
	start, c := s.installed(t, l), scenario.WithoutCA(l.inventory())
	fakeclock.Run(t, func(t *testing.T) {
		o := &Operator{t: t, sites: s, tally: &Tally{}, number: s.operators.Add(1), all: everyHost(c), spare: l.Masters + 1}
		o.books, o.Identities = newBooks(), t.TempDir()
		o.World = start.SlowWorld(t, o.all)
		o.World.FollowEndpoints()
		o.World.KeepSnapshots()
		o.moveIn()
		o.use(c)
		if c.IsAdopted() {
			if err := scenario.Adopt(t.Context(), o.World, c, s.dirs[0], false, nil); err != nil {
				t.Fatal(err)
			}
		}
		f(t, o)
	})
}

// Current returns the newest inventory.
func (o *Operator) Current() *inventory.Cluster { return o.Files[len(o.Files)-1] }

// Edit makes a changed copy the current inventory.
func (o *Operator) Edit(edit func(*inventory.Cluster)) { o.use(edited(o.Current(), edit)) }

func (o *Operator) use(c *inventory.Cluster) {
	o.Files = append(o.Files, c)
	o.note("# %s: %s", o.nameOf(c), describe(c))
}

func (o *Operator) nameOf(c *inventory.Cluster) string {
	return fmt.Sprintf("v%d.yaml", slices.Index(o.Files, c)+1)
}

func (o *Operator) note(format string, v ...any) {
	o.Transcript = append(o.Transcript, fmt.Sprintf(format, v...))
}

func (o *Operator) wrong(format string, v ...any) {
	o.Wrong = append(o.Wrong, fmt.Sprintf(format, v...))
	o.note("# WRONG: "+format, v...)
}

// Kill says where a command is killed. The zero value lets it finish.
type Kill struct {
	Point int    // after this many changes
	After string // or when this phase has ended: "cp-2: join", or "join" for any host
	// When asks after each change, with the members' roles, such as "cp-4 learner".
	When func(votes []string) bool
	// Victim is a host that loses its power at the Point instead. The command then goes on.
	Victim string
}

// ErrKilled is the error of a command that has reached its Kill.
var ErrKilled = errors.New("killed")

// settle is how long an operator takes to type. Steps that a killed run has left end meanwhile.
const settle = 2 * time.Minute

func (o *Operator) pause() {
	o.World.Begin(o.t.Context(), nil) // a kill holds them up until then
	for again := true; again; again = o.World.Stepping() {
		phase.Pause(o.t.Context(), settle)
	}
	o.World.WaitForHosts()
	for _, name := range o.offAmong(o.all.ControlPlanes()) { // restored data may name it as a leader
		o.World.FailOverLeases(name)
	}
	o.World.MayLoseQuorum, o.World.MayRotateCA = false, false
	o.write()
}

// Run runs a command with an inventory, or several that are joined by &&.
func (o *Operator) Run(line string, file *inventory.Cluster, kill Kill) error {
	for part := range strings.SplitSeq(line, " && ") {
		if err := o.run(part, file, kill); err != nil {
			return err
		}
	}
	return nil
}

func (o *Operator) run(line string, file *inventory.Cluster, kill Kill) error {
	o.pause()
	c, err := parse(line)
	if err != nil {
		o.wrong("%v", err)
		return err
	}
	w := o.World
	before, expiries, recent, note := o.snapshot(), w.Expiries(), w.MostRecent(), o.restoreNote()
	had, all := o.reachable(), o.books.clusters[o.cluster()]
	w.ExpectPlugin(file.Spec.Network.CNI.Plugin)
	w.MayLeave, w.MayLoseQuorum = c.hosts, c.stopsEtcd()
	w.MayRotateCA = c.changesKeys()
	o.disks = append(o.disks, w.CopyDisks())
	w.MayLoseEndpoint = c.verb == "reboot" && len(file.Balancers()) == 1 // its plan says so
	o.steps = append(o.steps, Step{Line: line, File: file})
	err = o.execute(c, line, file, kill)
	w.CatchUp()
	if c.verb == "apply" && err == nil && file.Spec.Network.CNI.Plugin == inventory.CNIFlannel && !file.IsAdopted() { // after a reset, the cluster is new
		w.RunFlannel()
	}
	step := &o.steps[len(o.steps)-1]
	step.Killed, step.Failed = errors.Is(err, ErrKilled), err != nil
	outcome := "ok"
	if err != nil {
		outcome = strings.Join(strings.Fields(err.Error()), " ")
	}
	o.note("%s  # %.200s", strings.Replace(line, "INVENTORY", o.nameOf(file), 1), outcome)
	struck := kill.Victim != "" && o.points >= kill.Point
	if struck {
		o.note("# %s lost power after %d changes", kill.Victim, kill.Point)
	}
	if o.changed = differs(before, o.snapshot(), expiries); o.changed && isRefusal(err) && !struck {
		o.wrong("it refused after it had changed the cluster: %v\n%.100q", err, added(before, o.snapshot()))
	}
	if now := o.restoreNote(); now.Token != note.Token {
		o.rebuilt = true
		if (c.verb == "recover" || c.verb == "migrate addresses") && (note.Done || note.Token == "") && len(recent) > 0 && (now.Way != "survivor" || !slices.Contains(recent, now.Manifest.From)) {
			o.wrong("acknowledged writes are lost: it took the %s of %s, and %q had them", now.Way, now.Manifest.From, recent)
		}
	}
	if c.verb == "reset" && err == nil { // the simulator has one etcd, which lasts while any disk has its data
		for _, name := range o.offAmong(inventory.NotIn(file, o.all.ControlPlanes())) {
			w.WipeData(name)
		}
	}
	o.account(c, had, all, o.restoreNote())
	o.check()
	return err
}

// isRefusal is false for a restore that has finished, and says so, but whose backup has an older pod
// network. That ends with a refusal's exit code, which is released.
func isRefusal(err error) bool {
	var conflict *failure.ConflictError
	return errors.As(err, &conflict) && !strings.HasPrefix(conflict.What, "the data is restored, but ")
}

func (o *Operator) execute(c command, line string, file *inventory.Cluster, kill Kill) error {
	defer func() {
		if p := recover(); p != nil { // the other walks go on
			o.wrong("%s panics: %v\n%s", line, p, debug.Stack())
		}
	}()
	args, err := o.arguments(c, file)
	if err != nil {
		return err
	}
	w, killed := o.World, false
	ctx, cancel := context.WithTimeout(o.t.Context(), scenario.RunBudget)
	defer cancel()
	o.points = 0
	w.Watch(func(m sim.Moment) {
		if !scenario.NotTheLock(m.Call) || killed {
			return
		}
		if o.points++; o.points == kill.Point || kill.When != nil && kill.When(m.Votes()) {
			if killed = kill.Victim == ""; killed {
				w.Kill()
			} else {
				w.Strike(kill.Victim)
			}
		}
	})
	ctx = w.Begin(ctx, nil)
	err = o.invoke(ctx, args, func(e phase.Event) {
		if e.Kind == phase.Finished && ctx.Err() == nil {
			o.steps[len(o.steps)-1].KilledAfter = phase.Phase{Name: e.Phase, Host: e.Host}.ID()
		}
		if e.Kind == phase.Finished && kill.After != "" && (e.Phase == kill.After || e.Host+": "+e.Phase == kill.After) {
			cancel()
		}
	})
	if w.Watch(nil); killed || kill.After != "" && ctx.Err() != nil {
		return fmt.Errorf("%w after %d changes", ErrKilled, o.points)
	}
	return err
}

// snapshot leaves out the records of steps, which only say what has run, and what daemons keep in /run.
func (o *Operator) snapshot() string {
	lines := strings.Split(o.World.Snapshot(nil), "\n")
	return strings.Join(slices.DeleteFunc(lines, func(line string) bool {
		return strings.Contains(line, layout.StateDir+"/steps/") || strings.Contains(line, ": file /run/")
	}), "\n")
}

// differs does not count a drain that has expired meanwhile.
func differs(before, after string, expiries map[string]time.Time) bool {
	return len(added(before, after)) > 0 || slices.ContainsFunc(added(after, before), func(line string) bool {
		at, expires := expiries[line]
		return !expires || at.After(time.Now())
	})
}

func added(before, after string) []string {
	return sets.List(sets.New(strings.Split(after, "\n")...).Delete(strings.Split(before, "\n")...))
}

// restoreNote returns the newest on any host.
func (o *Operator) restoreNote() (newest state.RestoreNote) {
	for _, ih := range o.all.ControlPlanes() {
		var n state.RestoreNote
		if json.Unmarshal(o.World.Host(ih.Name).Files[state.RestoreRecord.Path].Content, &n) == nil && (n.Began.After(newest.Began) || n.Token == newest.Token && n.Done) {
			newest = n
		}
	}
	return newest
}

// check reports each of the simulator's complaints once.
func (o *Operator) check() {
	complaints := slices.Concat(o.World.Violations(), o.World.Lost(), o.audit())
	for _, text := range complaints {
		if !slices.Contains(o.Wrong, text) && len(o.Wrong) < 5 { // the first explain the rest
			o.wrong("%s", text)
		}
	}
}

// Status runs status with an inventory, and checks that a PASS is true.
func (o *Operator) Status(file *inventory.Cluster) status.Status {
	o.pause()
	ctx := o.World.Begin(o.t.Context(), nil)
	s := session.ConnectAsync(ctx, file, "", o.World.Dial)
	defer func() { _ = s.Close() }()
	st := status.Collect(ctx, s)
	o.note("ha-install status %s  # %s %.300q", o.nameOf(file), st.State, st.Problems)
	faults := slices.Concat(o.World.Faults(inventory.HostNames(file.ControlPlanes())), o.World.Ailments(inventory.HostNames(file.Nodes())), o.cordonFaults(file, st))
	for _, name := range o.offAmong(file.Spec.Hosts) {
		faults = append(faults, name+" is off")
	}
	for _, text := range st.Warnings {
		if strings.Contains(text, "settings that the inventory lacks") && !o.editsByHand {
			o.wrong("status takes our own work for an edit: %s", text)
		}
	}
	if st.State == quorum.Pass && len(faults) > 0 {
		o.wrong("status says PASS, but %s", strings.Join(faults, "; "))
	}
	return st
}

// PowerOff kills a host at once, whatever runs on it.
func (o *Operator) PowerOff(name string) {
	o.note("# %s loses power", name)
	o.steps = append(o.steps, Step{Off: name})
	o.destroy(name)
}

// destroy excuses the step that a killed run has left on another master: its gate could not know.
func (o *Operator) destroy(name string) {
	o.World.MayLoseQuorum = true
	o.World.Destroy(name)
}

// PowerOn boots a host that is off.
func (o *Operator) PowerOn(name string) {
	o.note("# %s is powered on", name)
	o.steps = append(o.steps, Step{On: name})
	o.World.PowerOn(name)
}

// Reinstall makes a host bare.
func (o *Operator) Reinstall(name string) {
	o.note("# %s is reinstalled", name)
	o.steps = append(o.steps, Step{Reinstalled: name})
	o.destroy(name)
	o.World.Wipe(o.all, name)
}

// AddMaster lists a host that was never used, and returns its name.
func (o *Operator) AddMaster() string {
	ih, _ := o.all.HostByName(master(o.spare).Name)
	if o.spare++; !o.Current().Spec.Network.DualStack() {
		ih.IPv6Address = ""
	}
	o.Edit(func(c *inventory.Cluster) { c.Spec.Hosts = append(c.Spec.Hosts, ih) })
	return ih.Name
}

// Drop deletes the lines of hosts.
func (o *Operator) Drop(names ...string) {
	o.Edit(func(c *inventory.Cluster) { c.Spec.Hosts = scenario.WithoutHosts(c, names).Spec.Hosts })
}
