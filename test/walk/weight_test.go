package walk

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/test/fake/sim"
)

// A full database needs more than each fixed limit: 12 minutes to cross the link, and 6 for a pass over the disk.
const (
	fullDatabase = 8 << 30
	transferTime = 12 * time.Minute
	diskTime     = 6 * time.Minute
)

var slowPace = sim.Pace{Link: fullDatabase / int64(transferTime/time.Second), Disk: fullDatabase / int64(diskTime/time.Second)}

func (o *Operator) weigh() { o.World.Weigh(fullDatabase, fullDatabase, slowPace) }

// lighten spares the way out at the end of a sequence the time of another full database.
func (o *Operator) lighten() {
	for _, ih := range o.all.ControlPlanes() {
		o.World.Host(ih.Name).Filled = 0
	}
	o.World.Weigh(1<<20, 1<<19, sim.Pace{})
}

// timed returns how long a command took, without the operator's pause before it.
func (o *Operator) timed(line string) (time.Duration, error) {
	began := time.Now()
	err := o.Run("ha-install "+line, o.Current(), Kill{})
	return time.Since(began) - settle, err
}

// takes demands that a command succeeds, and needs at least the time of its data.
func (o *Operator) takes(line string, least time.Duration) time.Duration {
	o.t.Helper()
	took, err := o.timed(line)
	if err != nil || took < least {
		o.t.Fatalf("%s took %s, want %s or more: %v", line, took, least, err)
	}
	return took
}

func (o *Operator) wantFetches(name string, want int) {
	o.t.Helper()
	if got := o.World.Host(name).Fetches(); got != want {
		o.t.Errorf("%s began to fetch the database %d times, want %d", name, got, want)
	}
}

func TestVerbsOutlastAFullDatabase(t *testing.T) {
	t.Parallel()
	rows := []sequence{
		{"replace", threeMasters, func(t *testing.T, o *Operator) {
			o.World.Weigh(fullDatabase, fullDatabase, sim.Pace{Link: slowPace.Link, Disk: 500 << 20})
			o.Reinstall("cp-2")
			if took := o.takes("replace INVENTORY cp-2", transferTime); took > transferTime*13/10+2*time.Minute {
				t.Errorf("it took %s", took)
			}
			o.wantFetches("cp-2", 1)
		}},
		{"apply", threeMasters, func(_ *testing.T, o *Operator) {
			o.weigh()
			name := o.AddMaster()
			o.takes("apply INVENTORY", transferTime+3*diskTime)
			o.wantFetches(name, 1)
		}},
		{"upgrade", threeMasters, func(_ *testing.T, o *Operator) {
			o.weigh()
			o.toWantedVersion()
			o.takes("upgrade INVENTORY", 6*diskTime)
			o.says("upgrade", o.Said, "did not compare the members' data")
		}},
		{"a run that finds a member still loading", threeMasters, func(_ *testing.T, o *Operator) {
			o.World.Weigh(fullDatabase, fullDatabase/2, sim.Pace{Link: slowPace.Link, Disk: slowPace.Disk / 2})
			o.PowerOff("cp-2")
			o.PowerOn("cp-2")
			o.takes("apply INVENTORY", 2*diskTime)
		}},
		{"defragment", threeMasters, func(_ *testing.T, o *Operator) {
			o.World.Weigh(fullDatabase, fullDatabase, sim.Pace{Link: slowPace.Link, Disk: slowPace.Disk / 2})
			o.takes("etcd defragment --all INVENTORY", 6*diskTime)
		}},
		{"shutdown and start", threeMasters, func(_ *testing.T, o *Operator) {
			o.weigh()
			o.must(shutDown)
			o.powerReturns(nil)
			o.takes("start INVENTORY", diskTime)
		}},
		{"reboot", threeMasters, func(_ *testing.T, o *Operator) {
			o.weigh()
			o.takes("reboot INVENTORY cp-2", 2*diskTime)
		}},
		{"rotate-ca", threeMasters, func(_ *testing.T, o *Operator) {
			o.weigh()
			o.takes(beginRotation, 6*diskTime)
			o.lighten()
		}},
	}
	for _, verb := range []string{"restore", "recover"} {
		rows = append(rows, sequence{verb, threeMasters, func(_ *testing.T, o *Operator) {
			o.World.Weigh(fullDatabase, fullDatabase*7/8, slowPace) // it is at its quota, so the rebuild must free space too
			o.takes(rebuilds[verb](o), 2*diskTime)
			o.lighten()
			o.bringBackLost()
		}})
	}
	takeAll(t, rows)
}

func TestALearnerKeepsWhatItHasFetched(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{
		{"after a kill", threeMasters, func(t *testing.T, o *Operator) {
			o.World.Weigh(fullDatabase, fullDatabase, sim.Pace{Link: slowPace.Link, Disk: 500 << 20})
			o.Reinstall("cp-2")
			fetches := func([]string) bool { return o.World.Host("cp-2").Files[layout.EtcdMemberDir+"/id"].Content != nil }
			if err := o.Run("ha-install replace INVENTORY cp-2", o.Current(), Kill{When: fetches}); !errors.Is(err, ErrKilled) {
				t.Fatal(err)
			}
			o.must("replace INVENTORY cp-2")
			o.wantFetches("cp-2", 1)
		}},
		{"after an interrupt", threeMasters, func(t *testing.T, o *Operator) {
			o.World.Weigh(fullDatabase, fullDatabase, sim.Pace{Link: slowPace.Link, Disk: 500 << 20})
			name := o.AddMaster()
			c, err := parse("ha-install apply INVENTORY")
			if err != nil {
				t.Fatal(err)
			}
			args, err := o.arguments(c, o.Current())
			if err != nil {
				t.Fatal(err)
			}
			ctx, interrupt := context.WithCancel(o.World.Begin(t.Context(), nil))
			defer interrupt()
			halfWay := regexp.MustCompile(`^etcd on cp-4 fetches the database: 4\.3 GB of 8\.6 GB, 12 MB/s, about [56]m\d+s left$`)
			err = o.invoke(ctx, args, func(e phase.Event) {
				if halfWay.MatchString(e.Message) {
					interrupt()
				}
			})
			if err == nil || !slices.Contains(o.World.Votes(), name+" learner") {
				t.Fatalf("the members are %q after: %v", o.World.Votes(), err)
			}
			o.must("apply INVENTORY")
			o.wantFetches(name, 1)
		}},
	})
}

func TestAStallFailsSoonWithItsCause(t *testing.T) {
	t.Parallel()
	stalls := func(o *Operator, name, line string, within time.Duration, want ...string) {
		o.t.Helper()
		o.World.Weigh(fullDatabase, fullDatabase, sim.Pace{Link: 500 << 20, Disk: 500 << 20})
		o.World.Host(name).StallsAt = 2e9
		took, err := o.timed(line)
		if took > within {
			o.t.Errorf("%s took %s", line, took)
		}
		o.says(line, fmt.Sprint(err), want...)
		o.World.Host(name).StallsAt = 0
		o.lighten()
	}
	takeAll(t, []sequence{
		{"a learner", threeMasters, func(t *testing.T, o *Operator) {
			name := o.AddMaster()
			stalls(o, name, "apply INVENTORY", 5*time.Minute, "no progress for 3m0s: etcd on cp-4 fetches the database: 2.0 GB of 8.6 GB", "port 2380")
			if slices.Contains(o.World.Votes(), name+" learner") {
				t.Error("the learner is still listed")
			}
		}},
		{"a defragmentation", threeMasters, func(_ *testing.T, o *Operator) {
			stalls(o, "cp-2", "etcd defragment --all INVENTORY", 9*time.Minute, "no progress for 5m0s: etcd on cp-2 defragments its database: 2.0 GB")
		}},
		{"a start", threeMasters, func(_ *testing.T, o *Operator) {
			stalls(o, "cp-2", "reboot INVENTORY cp-2", 12*time.Minute, "no progress for", "etcd on cp-2 loads its database: 2.0 GB of 8.6 GB")
			o.PowerOff("cp-2")
			o.PowerOn("cp-2")
		}},
	})
}

func TestWorkThatWouldFillTheDiskIsRefused(t *testing.T) {
	t.Parallel()
	const leaves4GiB = 26 << 20
	takeAll(t, []sequence{
		{"a join", threeMasters, func(t *testing.T, o *Operator) {
			o.World.Weigh(fullDatabase, fullDatabase, sim.Pace{})
			name := o.AddMaster()
			o.World.Host(name).Filled = leaves4GiB
			_, err := o.timed("apply INVENTORY")
			o.says("apply", fmt.Sprint(err), "cp-4", "8.8 GB")
			if len(o.World.Votes()) != 3 {
				t.Errorf("the members are %q", o.World.Votes())
			}
			o.lighten()
		}},
		{"a defragmentation", threeMasters, func(_ *testing.T, o *Operator) {
			o.World.Weigh(fullDatabase, fullDatabase/2, sim.Pace{})
			o.World.Host("cp-1").Filled = leaves4GiB
			o.refuses("etcd defragment INVENTORY", o.Current(), "cp-1 has 4.3 GB free for /var/lib/etcd, and needs 4.5 GB")
			o.lighten()
		}},
	})
}

func TestNoHashHoldsUpALargeLiveDatabase(t *testing.T) {
	t.Parallel()
	var rows []sequence
	for _, row := range []struct {
		line   string
		size   int64
		hashes bool
	}{
		{"apply INVENTORY", 60 << 20, true},
		{"apply INVENTORY", 500 << 20, false},
		{"status INVENTORY", 500 << 20, false},
		{"etcd defragment --all INVENTORY", 500 << 20, true},
		{"etcd defragment --all INVENTORY", 2 << 30, false},
	} {
		rows = append(rows, sequence{fmt.Sprint(row.line, " with ", row.size>>20, " MiB"), threeMasters, func(t *testing.T, o *Operator) {
			o.must("apply INVENTORY")
			o.World.Weigh(row.size, row.size, sim.Pace{})
			if strings.HasPrefix(row.line, "status") {
				o.Status(o.Current())
			} else {
				o.must(row.line)
			}
			if hashed := slices.ContainsFunc(o.World.Trace(), func(c sim.Call) bool { return c.Name == "etcd hash" }); hashed != row.hashes {
				t.Errorf("the members were asked for their hashes: %t", hashed)
			}
		}})
	}
	takeAll(t, rows)
}

// toKubeadmsProbes gives the masters the manifests and documents of a release that patched no probes.
func (o *Operator) toKubeadmsProbes() {
	patches := regexp.MustCompile(`patches:\n  directory: .*\n`)
	ours := regexp.MustCompile(`(livenessProbe|startupProbe):\n( +)failureThreshold: \d+`)
	for _, ih := range o.Current().ControlPlanes() {
		h := o.World.Host(ih.Name)
		for _, path := range []string{layout.SettingsFile, kubehost.InitConfig, layout.EtcdManifest, layout.APIServerManifest} {
			f, there := h.Files[path]
			if !there {
				continue
			}
			h.Put(path, f.Mode, ours.ReplaceAllStringFunc(patches.ReplaceAllString(string(f.Content), ""), func(probe string) string {
				if strings.HasPrefix(probe, "startup") {
					return ours.ReplaceAllString(probe, "$1:\n${2}failureThreshold: 24")
				}
				return ours.ReplaceAllString(probe, "$1:\n${2}failureThreshold: 8")
			}))
		}
		h.Forget(kubehost.ConfigDir + "/pod-patches")
	}
}

func TestAnOlderClusterGetsTheProbesAtItsNextUpgrade(t *testing.T) {
	t.Parallel()
	wantIdle := func(o *Operator, line string) {
		o.t.Helper()
		o.must(line)
		if warnings := o.warnings(); o.changed || strings.Contains(o.Said+warnings, "Probe") {
			o.t.Errorf("%s: changed: %t\n%s\n%s", line, o.changed, o.Said, warnings)
		}
	}
	takeAll(t, []sequence{
		{"and shows no drift until then", threeMasters, func(_ *testing.T, o *Operator) {
			o.must("apply INVENTORY")
			o.toKubeadmsProbes()
			wantIdle(o, "apply INVENTORY")
			o.must("upgrade INVENTORY")
			for _, ih := range o.Current().ControlPlanes() {
				o.says("etcd's manifest", string(o.World.Host(ih.Name).Files[layout.EtcdManifest].Content), "failureThreshold: 8640")
			}
			wantIdle(o, "upgrade INVENTORY")
		}},
		{"also if a restore has written some of them", threeMasters, func(_ *testing.T, o *Operator) {
			o.toKubeadmsProbes()
			o.must(rebuilds["restore"](o), "apply INVENTORY")
			wantIdle(o, "apply INVENTORY")
		}},
	})
}

func TestTheRehearsalOutlastsManyDryRuns(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{{"of a reboot", threeMasters, func(t *testing.T, o *Operator) {
		const pods = 1500
		owner := metav1.NewControllerRef(&metav1.ObjectMeta{Name: "many"}, appsv1.SchemeGroupVersion.WithKind("ReplicaSet"))
		for i := range pods {
			name := fmt.Sprint("many-", i)
			meta := metav1.ObjectMeta{Labels: map[string]string{"app": name}, OwnerReferences: []metav1.OwnerReference{*owner}}
			o.World.API.Set("pods", "default", name, corev1.Pod{ObjectMeta: meta, Spec: corev1.PodSpec{NodeName: "w-1"}})
		}
		c, err := parse("ha-install reboot INVENTORY w-1")
		if err != nil {
			t.Fatal(err)
		}
		args, err := o.arguments(c, o.Current())
		if err != nil {
			t.Fatal(err)
		}
		ctx, interrupt := context.WithCancel(o.World.Begin(t.Context(), nil))
		defer interrupt()
		var last phase.EventKind
		var began time.Time
		var took time.Duration
		err = o.invoke(ctx, args, func(e phase.Event) {
			switch {
			case e.Phase != "rehearse":
			case e.Kind == phase.Started:
				began, o.World.Latency = time.Now(), 2*time.Second
			case e.Kind == phase.Skipped, e.Kind == phase.Failed:
				last, took, o.World.Latency = e.Kind, time.Since(began), 0
				interrupt()
			}
		})
		if last != phase.Skipped || took < 90*time.Second {
			t.Errorf("the rehearsal has %s after %s: %v", last, took, err)
		}
		for i := range pods {
			o.World.API.Remove("pods", "default", fmt.Sprint("many-", i))
		}
	}}})
}
