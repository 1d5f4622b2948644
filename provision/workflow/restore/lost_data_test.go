package restore

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestLostNewData(t *testing.T) {
	c := clusters.Prod()
	n := state.RestoreNote{Token: "now", Verb: "restore", Cluster: initialClusterOf(c)}
	seen := func(token string, manifests ...string) state.Master {
		m := state.Master{Marker: state.Marker{Established: true}, RestoreFacts: state.RestoreFacts{Token: token, Manifest: map[string]bool{}}}
		for _, name := range manifests {
			m.Manifest[name] = true
		}
		return m
	}
	old := seen("", "etcd", "kube-apiserver")
	for _, test := range []struct {
		says             string
		one, two, three  state.Master
		forgot           string
		served, sameNote bool
	}{
		{"nothing has stopped", old, old, old, "", false, true},
		{"all have stopped", seen(""), seen(""), seen(""), "", false, true},
		{"one has its new data", seen("now"), seen(""), seen(""), "", false, true},
		{"etcd runs on all", seen("now", "etcd"), seen("now", "etcd"), seen("now", "etcd"), "", false, true},
		{"one has lost its data, and clients had no API server", seen("now", "etcd"), seen("now", "etcd"), seen("", "etcd"), "cp-3", false, false},
		{"it was the only one that had started", seen("now"), seen("now"), seen("", "etcd"), "cp-3", false, false},
		{"one has lost its data, and clients may have written", seen("now", "etcd", "kube-apiserver"), seen("now", "etcd"), seen("", "etcd"), "cp-3", true, true},
		{"the only API server was its own", seen("now", "etcd"), seen("now", "etcd"), seen("", "etcd", "kube-apiserver"), "cp-3", true, true},
		{"two have", seen("", "etcd"), seen("now", "etcd", "kube-apiserver"), seen("other", "etcd"), "cp-1, cp-3", true, true},
	} {
		masters := map[string]state.Master{"cp-1": test.one, "cp-2": test.two, "cp-3": test.three}
		names, served := n.LostNewData(c, masters)
		if got := strings.Join(names, ", "); got != test.forgot || served != test.served {
			t.Errorf("%s: %q, served %v; want %q, %v", test.says, got, served, test.forgot, test.served)
		}
		with, err := n.Resume(c, masters)
		if (err != nil) != test.served || (with.Token == n.Token) != test.sameNote {
			t.Errorf("%s: resumes with %q, error %v", test.says, with.Token, err)
		}
	}
}
