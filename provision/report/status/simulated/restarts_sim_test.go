package simulated

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestRestartsAreNamedWithTheirReasons(t *testing.T) {
	t.Parallel()
	fakeclock.Run(t, func(t *testing.T) {
		const lostLease = `E0101 00:00:00.000000 1 server.go:326] "Leaderelection lost"`
		c := clusters.Prod()
		w := scenario.NewWorld(t, c)
		scenario.MustApply(t, w, c, scenario.BaseDirs(t)[0])
		want := func(when string, lines ...string) {
			t.Helper()
			st, _ := collectLooking(t, w, c, "")
			if st.State != quorum.Pass || !slices.Equal(st.Warnings, lines) {
				t.Errorf("%s: %s %q\n got %q\nwant %q", when, st.State, st.Problems, st.Warnings, lines)
			}
		}
		w.Host("cp-1").Restarted("kube-controller-manager", lostLease, 0)
		want("a restart during our own run")

		<-time.After(10*time.Minute - time.Duration(time.Now().Nanosecond())) // the API has whole seconds
		w.Host("cp-2").Clock = 200 * time.Millisecond
		w.Host("cp-2").Restarted("kube-scheduler", lostLease, time.Minute)
		w.Host("cp-3").Stalled(30*time.Second, 45*time.Second)
		w.Host("cp-1").Stalled(5*time.Second, 5*time.Minute)
		w.Host("cp-3").Restarted("kube-apiserver", sim.Killed, 3*time.Minute)
		w.Host("w-1").Restarted("kubelet", sim.Killed, 4*time.Minute)
		w.Host("lb-1").Restarted("haproxy", "code=dumped, status=11/SEGV", 5*time.Minute)
		const memory = "the kernel killed it for lack of memory; the host has 6.1 GB of 8.2 GB free"
		want("restarts by themselves",
			`lb-1: haproxy restarted 5m0s ago: it ended with "code=dumped, status=11/SEGV"`,
			"cp-3: kube-apiserver restarted 3m0s ago: "+memory,
			"cp-2: kube-scheduler restarted 1m0s ago: it lost its lease, while etcd's disk stalled for 30s on cp-3",
			"w-1: kubelet restarted 4m0s ago: "+memory)

		<-time.After(time.Hour)
		want("an hour later")
	})
}

func TestAChangedFileIsTheCauseOfANodeThatIsNotReady(t *testing.T) {
	t.Parallel()
	fakeclock.Run(t, func(t *testing.T) {
		c := clusters.Prod()
		w := scenario.NewWorld(t, c)
		scenario.MustApply(t, w, c, scenario.BaseDirs(t)[0])
		w.Host("w-1").DisableCRI()
		w.Host("w-1").Put("/etc/crictl.yaml", 0o644, "debug: true\n")
		st, _ := collectLooking(t, w, c, "")
		const text = "w-1: /etc/containerd/config.toml is not what the inventory gives it"
		if len(st.Causes) != 1 || st.Causes[0].Text != text || st.Causes[0].Command != "ha-install apply INVENTORY" {
			t.Errorf("causes: %+v", st.Causes)
		}
		if len(st.Warnings) != 1 || !strings.HasPrefix(st.Warnings[0], "w-1: /etc/crictl.yaml") {
			t.Errorf("only the file that explains nothing is a warning: %q", st.Warnings)
		}
	})
}
