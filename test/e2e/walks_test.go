//go:build e2e

package e2e

import (
	"encoding/json"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	report "github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/test/walk"
)

var firstWalk = flag.Uint64("first-walk", 0, "the seed from which the suite walks draws; 0 takes the time")

// Five walks of four moves fit into the hour of a suite.
const labWalks, labMoves = 5, 4

// randomWalks replays on real hosts what random walks did on the simulator, and then does what the real
// status prints. It leaves out the moves that need other software than the lab's default, and
// those of the suites maintenance and addresses.
func randomWalks(t *testing.T) {
	sites, seed := walk.NewSites(t), *firstWalk
	if seed == 0 {
		seed = uint64(time.Now().Unix())
	}
	for taken := 0; taken < labWalks && !t.Failed(); seed++ {
		w := walk.Draw(seed, labMoves, slices.Concat([]string{"upgrade", "network"}, walk.MachineMoves, walk.SimulatedMoves)...)
		w.Layout = walk.Layouts[0]
		steps, hosts := sites.Steps(t, w)
		if slices.Contains(hosts, "cp-6") { // the lab has two spare masters
			continue
		}
		taken++
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Cleanup(func() { heal(t) })
			r := newReplay(t)
			for _, step := range steps {
				r.take(step)
			}
			r.wayOut()
			r.writer.verify(t)
		})
	}
}

// replay is the operator of one walk on the lab.
type replay struct {
	lastFile string // the inventory of the last command, which its hints name
	t        *testing.T
	hosts    []string // of the current inventory
	endpoint labEndpoint
	used     []string
	off      []string
	store    string
	writer   *rovingWriter
	// diverged is set by the first kill, which strikes at another moment than on the simulator.
	diverged bool
}

func newReplay(t *testing.T) *replay {
	undisturbed.state = nil
	recreate(t, baseHosts...)
	for _, spare := range []string{"cp-4", "cp-5"} { // an earlier walk may have left a master there
		if theLab.Recreate(t.Context(), spare) == nil { // else it has never run
			_, _ = inject.PowerOff(t.Context(), spare) // a bare host does no harm
		}
	}
	r := &replay{t: t, hosts: slices.Clone(baseHosts), endpoint: atLabVIP, used: slices.Clone(baseHosts), store: t.TempDir()}
	ha(t, "apply", r.file()).want(t, 0)
	r.writer = startRovingWriter(t)
	return r
}

// file writes the current inventory. It boots the hosts that are new in it.
func (r *replay) file() string {
	for _, name := range r.hosts {
		if !slices.Contains(r.used, name) {
			r.used = append(r.used, name)
			bareSpareNamed(r.t, name)
		}
	}
	return writeInventory(r.t, r.hosts, r.endpoint.edit)
}

// use makes an inventory of the simulator the current one. Both have the same network.
func (r *replay) use(c *inventory.Cluster) {
	lb := c.Spec.LoadBalancer
	r.hosts, r.endpoint = inventory.HostNames(c.Spec.Hosts), labEndpoint{mode: string(lb.Mode), vip: lb.VIP, port: c.Spec.Endpoint.Port}
	if lb.VIP == "198.51.100.100" {
		r.endpoint.vip = labVIP
	}
}

func (r *replay) take(step walk.Step) {
	t := r.t
	switch {
	case step.Off != "":
		t.Logf("# %s loses power", step.Off)
		if _, err := inject.PowerOff(t.Context(), step.Off); err != nil {
			t.Fatal(err)
		}
		r.off = append(r.off, step.Off)
	case step.On != "":
		t.Logf("# %s is powered on", step.On)
		power(t, step.On, true)
		if err := theLab.AwaitLogin(t.Context(), step.On, time.Minute); err != nil {
			t.Fatal(err)
		}
		r.off, r.diverged = slices.DeleteFunc(r.off, func(name string) bool { return name == step.On }), true // it takes its time to start
	case step.Reinstalled != "":
		t.Logf("# %s is reinstalled", step.Reinstalled)
		bareAgain(t, step.Reinstalled)
		r.off = slices.DeleteFunc(r.off, func(name string) bool { return name == step.Reinstalled })
	case step.Line == "":
		r.use(step.File)
	default:
		r.use(step.File)
		r.diverged = r.diverged || step.Killed
		if got := r.run(step); !r.diverged && (got.code != 0) != step.Failed {
			t.Errorf("on the simulator it failed: %t\n%s", step.Failed, got.tail())
		}
	}
}

var backupOfTheWalk = regexp.MustCompile(`--from (\S+)`)

// run adds what a command needs without a terminal.
func (r *replay) run(step walk.Step) result {
	line := strings.TrimPrefix(step.Line, "ha-install ")
	if from := backupOfTheWalk.FindStringSubmatch(line); from != nil && !strings.HasPrefix(from[1], r.store) {
		line = strings.Replace(line, from[0], "--from "+r.writer.backup, 1)
	}
	_, named, _ := strings.Cut(line, "INVENTORY")
	r.lastFile = r.file()
	args := append(strings.Fields(strings.Replace(line, "INVENTORY", r.lastFile, 1)), "-o", "json")
	switch verb := args[0]; {
	case verb == "remove" || verb == "replace":
		args = append(args, "--backup-directory", r.store, "--confirm", strings.Join(strings.Fields(named), ","))
	case verb == "recover" || verb == "restore" || verb == "reset":
		args = append(args, "--backup-directory", r.store, "--confirm", clusterName)
	case verb == "backup":
		return r.writer.backUp(r.t, r.store, args)
	case strings.HasPrefix(line, "migrate endpoint --finish"):
		args = append(args, "--ignore-old-clients")
	}
	got := haWatched(r.t, func(line string) bool {
		var e event
		id := func() string { return strings.TrimPrefix(e.Host+": "+e.Phase, ": ") }
		return step.Killed && json.Unmarshal([]byte(line), &e) == nil && (ended(e) && id() == step.KilledAfter || e.Kind == "started" && step.KilledAfter == "")
	}, args...)
	first, _, _ := strings.Cut(got.stderr, "\n")
	r.t.Logf("ha-install %s  # exit %d after %s %s", line, got.code, got.took.Round(time.Second), first)
	if got.code <= 0 && (args[0] == "restore" || args[0] == "reset") {
		r.writer.rewind(args[0] == "reset")
	}
	return got
}

// advice waits for status to pass, or to give the same advice twice: hosts may still be starting.
func (r *replay) advice() (advice walk.Advice, passed bool) {
	for try := 0; ; try++ {
		var st struct {
			Causes     []report.Cause
			Unfinished []report.Unfinished
		}
		path := r.file()
		got := ha(r.t, "status", "-o", "json", "--timeout", "15s", path)
		if err := json.Unmarshal([]byte(strings.ReplaceAll(got.stdout, path, "INVENTORY")), &st); err != nil {
			r.t.Fatalf("%v\n%s", err, got.tail())
		}
		if got.code == 0 && len(st.Unfinished) == 0 {
			return advice, true
		}
		before := advice.Command
		if advice = walk.AdviceOf(st.Causes, st.Unfinished); advice.Command != "" && advice.Command == before {
			return advice, false
		} else if try == 12 {
			r.t.Fatalf("status names no command:\n%s", got.stdout)
		}
		time.Sleep(10 * time.Second)
	}
}

// wayOut runs what status prints, and what a refusal names. A host that is off stays off.
func (r *replay) wayOut() {
	line := ""
	for range 12 {
		if line == "" {
			advice, passed := r.advice()
			if passed {
				return
			}
			if r.unlist(advice.Unlist); advice.AddMaster {
				r.newMaster()
			}
			line = advice.Command
		}
		line = r.follow(line)
	}
	r.t.Fatal("no PASS after 12 commands")
}

var newHostWord = regexp.MustCompile(`NEWHOST\w*`)

func (r *replay) follow(line string) (next string) {
	if strings.HasPrefix(line, "ha-install status") {
		return ""
	}
	lost := slices.DeleteFunc(slices.Clone(r.off), func(name string) bool { return !slices.Contains(r.hosts, name) || name == "w-1" })
	if line = strings.Replace(line, " --plan", "", 1); strings.HasPrefix(line, "ha-install recover") && !strings.Contains(line, "--lost") && len(lost) > 0 {
		line += " --lost " + strings.Join(lost, ",")
	}
	line = newHostWord.ReplaceAllStringFunc(line, func(string) string { return r.newMaster() })
	if got := r.run(walk.Step{Line: line}); got.code != 0 {
		return walk.NextAfter(strings.ReplaceAll(got.stderr, r.lastFile, "INVENTORY"))
	}
	if strings.HasPrefix(line, "ha-install replace") || strings.HasPrefix(line, "ha-install remove --dead") {
		r.unlist(slices.DeleteFunc(slices.Clone(r.off), func(name string) bool { return !slices.Contains(strings.Fields(line), name) }))
	}
	return ""
}

func (r *replay) unlist(names []string) {
	r.hosts = slices.DeleteFunc(r.hosts, func(name string) bool { return slices.Contains(names, name) })
}

// newMaster lists a master that the inventory lacks, after it was reinstalled.
func (r *replay) newMaster() string {
	for _, name := range []string{"cp-5", "cp-4", "cp-3", "cp-2", "cp-1"} {
		if is := func(other string) bool { return other == name }; !slices.Contains(r.hosts, name) {
			r.hosts, r.used, r.off = append(r.hosts, name), slices.DeleteFunc(r.used, is), slices.DeleteFunc(r.off, is)
			return name
		}
	}
	r.t.Fatal("the lab has no other master")
	return ""
}
