//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/test/lab"
)

// plannedRestarts has apply restart the etcd and the API server of each master
// in turn, under both probes: no client may notice.
func plannedRestarts(t *testing.T) {
	path := writeInventory(t, nil, nil)
	awaitFaultless(t, path, 3*time.Minute)
	kubeconfig, ids := kubeconfigOf(t, path), memberIDs(t, masters)
	t.Run("killed pause", func(t *testing.T) { checksResumeAfterAKill(t, path) })
	for _, host := range masters {
		t.Run(host, func(t *testing.T) { plannedRestart(t, path, kubeconfig, host) })
		if t.Failed() {
			t.FailNow()
		}
	}
	wantExisting(t, masters)
	if now := memberIDs(t, masters); now != ids {
		t.Errorf("members before:\n%s\nafter:\n%s", ids, now)
	}
}

// checksResumeAfterAKill kills the program that has suspended a master's health check.
func checksResumeAfterAKill(t *testing.T, path string) {
	backend, lb := balancer.APIServerBackend, sceneOn(t, path, "lb-1").Host
	awaitEnabled := func(want int) { // that is the third bit of srv_check_state
		shell(t, "lb-1", fmt.Sprintf(`for _ in $(seq 50); do
			perl -MIO::Socket::UNIX -e '$s = IO::Socket::UNIX->new("%s"); print $s "show servers state %s\n"; print <$s>' |
				awk '$4 == "cp-3" { print int($14 / 4) %% 2 }' | grep -qx %d && exit
			sleep 0.2
		done; exit 1`, backend.Socket, backend.Name, want))
	}
	if err := errors.Join(backend.Drain(t.Context(), lb, "cp-3", time.Minute), backend.Spare(t.Context(), lb, "cp-3", time.Minute)); err != nil {
		t.Fatal(err)
	}
	awaitEnabled(0)
	shell(t, "lb-1", "systemctl kill --signal=KILL spare-cp-3-by-ha-install.service")
	awaitEnabled(1)
	if err := backend.Enable(t.Context(), lb, "cp-3"); err != nil {
		t.Fatal(err)
	}
}

// unnoticed checks that no request failed. Otherwise it logs what the balancers and etcd said meanwhile.
func (ps probes) unnoticed(t *testing.T, what string) {
	t.Helper()
	ps.await(t, 40, time.Minute)
	ended := time.Now()
	var probed time.Duration
	failures, example := 0, ""
	for _, report := range ps.stop(t, what) {
		failures, probed = failures+len(report.Failures), max(probed, report.Duration)
		if len(report.Failures) > 0 {
			example = report.Failures[0].Error()
		}
	}
	if failures == 0 {
		return
	}
	t.Errorf("%s: %d requests failed, want none; such as %s", what, failures, example)
	began := ended.Add(-probed).UTC()
	for _, host := range masters {
		out, _ := theLab.Exec(t.Context(), host, "sh", "-c", etcdsComplaints, "sh", began.Format(time.RFC3339)) // the host may be off
		t.Logf("etcd of %s meanwhile: %s", host, out)
	}
	for _, host := range []string{"lb-1", "lb-2"} {
		t.Logf("%s:\n%s", host, shell(t, host, fmt.Sprintf(
			`journalctl --unit haproxy.service --since @%d --quiet --no-pager | grep -E ' is (UP|DOWN)|NOLB' | tail -n 40`, began.Unix())))
	}
}

// etcdsComplaints prints on one line when, since $1, etcd began a transfer or waited long for its disk.
const etcdsComplaints = `cat /var/log/pods/kube-system_etcd-*/etcd/*.log | awk -v since="$1" '$1 >= since' |
sed -nE 's/^.{11}(.{12}).*(starts to transfer|slow fdatasync).*/\1 \2;/p' | tr '\n' ' '`

func plannedRestart(t *testing.T, path, kubeconfig, host string) {
	soften(t, host)
	awaitSoft(t, path, host)
	what := "planned restart of " + host
	if s, _ := statusOf(t, path); s.Quorum.Leader == host {
		what += ", etcd's leader"
	}
	ps := startProbes(t, kubeconfig, asTheyAre)
	stopSlowRequests := startSlowRequests(t, kubeconfig)
	if host == masters[1] { // its clients are then those of an old process
		ps.await(t, 10, time.Minute)
		for _, lb := range []string{"lb-1", "lb-2"} {
			onHost(t, lb, balancer.APIServerBackend.SuperviseCommand()...)
			shell(t, lb, "systemctl reload haproxy")
		}
	}
	r := ha(t, "apply", "-o", "json", path)
	r.want(t, 0)
	stopSlowRequests()
	ps.unnoticed(t, what)
	for _, span := range spansOf(t, r) {
		if span.host == host && (span.phase == "harden-etcd" || span.phase == "readmit") {
			t.Logf("%s: %s took %s", what, span.phase, span.took().Round(100*time.Millisecond))
		}
	}
	awaitFaultless(t, path, time.Minute)
}

// awaitSoft waits until etcd runs with the manifest that soften wrote.
func awaitSoft(t *testing.T, path, host string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	err := lab.Await(ctx, "etcd on "+host+" to run without "+existing, 3*time.Minute, func(context.Context) error {
		commands := shell(t, host, `for p in /proc/[0-9]*; do [ "$(cat $p/comm 2>/dev/null)" = etcd ] && tr '\0' ' ' <$p/cmdline; done; exit 0`)
		switch {
		case commands == "":
			return errors.New("it does not run")
		case strings.Contains(commands, existing):
			return fmt.Errorf("it runs as %s", commands)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	awaitFaultless(t, path, 3*time.Minute)
}
