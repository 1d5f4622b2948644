package preflight

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/machine/hostfacts"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestAdviceSparesAnotherCluster(t *testing.T) {
	c := clusters.Prod()
	kubelet, files := []hostfacts.Listener{{Port: portKubelet, Process: "kubelet (pid 7)"}}, []string{"/etc/kubernetes/kubelet.conf"}
	for _, row := range []struct {
		name, host string
		change     func(*hostfacts.Facts)
		want       string // in all advice about the host
	}{
		{"a running master of another name", "cp-1", func(f *hostfacts.Facts) { f.Files, f.Listeners, f.Hostname = files, kubelet, "other" }, leaveRunning},
		{"a running worker", "w-1", func(f *hostfacts.Facts) { f.Files, f.Listeners = files, kubelet }, leaveRunning},
		{"a master taken for a balancer", "lb-1", func(f *hostfacts.Facts) { f.Files, f.Listeners = files, []hostfacts.Listener{{Port: portAPI}} }, leaveRunning},
		{"a stopped cluster", "cp-1", func(f *hostfacts.Facts) { f.Files = files }, "leave the host as it is while"},
		{"another cluster of ours", "lb-1", func(f *hostfacts.Facts) { f.Journal = "other" }, "leave the host as it is while"},
		{"a port that no cluster holds", "w-1", func(f *hostfacts.Facts) { f.Listeners = kubelet }, "stop what listens"},
	} {
		s := checkedHost{cluster: c, opt: &Options{}, host: hostNamed(c, row.host)}
		s.facts = healthy(s.host)
		row.change(&s.facts)
		findings := decideHost(s)
		spareRunningClusters(findings, []checkedHost{s})
		if !strings.Contains(problems(findings), "error") {
			t.Errorf("%s is not refused", row.name)
		}
		for _, f := range findings {
			if f.Severity != OK && (!strings.Contains(f.Fix, row.want) || strings.Contains(f.Fix, "reset")) {
				t.Errorf("%s: %s advises %q, want %q", row.name, f.Check, f.Fix, row.want)
			}
		}
	}
}
