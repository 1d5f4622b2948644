package node

import (
	"context"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
)

// filesOnly is a host that only has files, by path.
type filesOnly struct {
	host.Reader
	files map[string]string
}

func (h filesOnly) Stat(_ context.Context, paths ...string) (map[string]host.FileInfo, error) {
	seen := map[string]host.FileInfo{}
	for _, path := range paths {
		if content, there := h.files[path]; there {
			seen[path] = host.FileInfo{Size: int64(len(content))}
		}
	}
	return seen, nil
}

func (h filesOnly) ReadFile(_ context.Context, path string) ([]byte, error) {
	return []byte(h.files[path]), nil
}

func TestWhatANodeIs(t *testing.T) {
	const config, credentials, flags = kubehost.KubeletConfig, kubehost.KubeletConf, declared.KubeletFlagsFile
	type files = map[string]string
	for name, row := range map[string]struct {
		files          files
		node, mustJoin bool
	}{
		"a bare host is none":                         {files{}, false, true},
		"a joined host is one":                        {files{config: "x", credentials: "x", flags: "x"}, true, false},
		"one that has lost its flags stays joined":    {files{config: "x", credentials: "x"}, true, false},
		"one that has lost its credentials is one":    {files{config: "x", flags: "x"}, true, true},
		"a worker that has lost its config is one":    {files{credentials: "x", flags: "x"}, true, true},
		"credentials alone make none":                 {files{credentials: "x"}, false, true},
		"empty credentials make none":                 {files{credentials: "", flags: "x"}, false, true},
		"a master without its config is none":         {files{credentials: "x", flags: "x", layout.EtcdManifest: "x"}, false, true},
		"etcd's data also makes a host such a master": {files{credentials: "x", flags: "x", layout.EtcdMemberDir: ""}, false, true},
	} {
		h := filesOnly{files: row.files}
		if f, err := ReadHostFacts(t.Context(), h); err != nil || f.Node != row.node {
			t.Errorf("%s: Node is %t, %v", name, f.Node, err)
		}
		if is, err := gatekeeper.ReadHost(t.Context(), h, inventory.RoleWorker); err != nil || is.NoNode != row.mustJoin {
			t.Errorf("%s: NoNode is %t, %v", name, is.NoNode, err)
		}
	}
}

func TestADamagedMarkerStopsTheSurveyButNotTheGatekeeper(t *testing.T) {
	h := filesOnly{files: map[string]string{layout.MarkerFile: "{"}}
	if _, err := ReadHostFacts(t.Context(), h); err == nil {
		t.Error("the survey takes the host for unmarked")
	}
	if _, err := gatekeeper.ReadHost(t.Context(), h, inventory.RoleControlPlane); err != nil {
		t.Error(err)
	}
}
