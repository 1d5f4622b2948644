package drift

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/staticpod"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// master notes its runs of kubeadm.
type master struct {
	host.Reader
	rewritten, flag string // a component whose manifest is newer than the record, and what it has gained
	otherRelease    bool
	failure         error // of kubeadm's phases
	runs            []string
}

func manifest(component, flag string) string {
	return fmt.Sprintf("{kind: Pod, metadata: {name: %s}, spec: {containers: [{name: c, command: [c, %s]}]}}\n", component, flag)
}

func (m *master) Stat(context.Context, ...string) (map[string]host.FileInfo, error) {
	at := time.Unix(1e9, 0)
	seen := map[string]host.FileInfo{layout.SettingsFile: {Size: 1, MTime: at}}
	for _, component := range inventory.StaticPods {
		seen[staticpod.Path(component)] = host.FileInfo{MTime: at.Add(time.Second)}
	}
	seen[staticpod.Path(m.rewritten)] = host.FileInfo{MTime: at.Add(time.Hour)}
	return seen, nil
}

func (m *master) Query(_ context.Context, argv ...string) (out []byte, _ error) {
	phases := argv[5:]
	switch {
	case argv[2] == shell.Text("staticpod/observe.sh"):
		for _, component := range inventory.StaticPods {
			content := manifest(component, map[string]string{m.rewritten: m.flag}[component])
			out = fmt.Appendln(out, "manifest", base64.StdEncoding.EncodeToString([]byte(content)), staticpod.Path(component))
		}
		return out, nil
	case len(phases) == 0:
		if m.runs = append(m.runs, "version"); m.otherRelease {
			return nil, nil
		}
		return []byte("kubernetesVersion: v1.37.3\n"), nil
	}
	m.runs = append(m.runs, phases...)
	for _, component := range inventory.StaticPods {
		if slices.ContainsFunc(phases, func(phase string) bool { return (phase == "etcd local") == (component == "etcd") }) {
			out = fmt.Append(out, "---\n", manifest(component, ""))
		}
	}
	return out, m.failure
}

func TestKubeadmRunsOnlyForWhatIsInDoubt(t *testing.T) {
	failure := errors.New("kubeadm failed")
	for name, row := range map[string]struct {
		master   master
		thorough bool
		runs     string
		findings int
		err      error
	}{
		"as installed":               {},
		"before an upgrade":          {thorough: true, runs: "etcd local, control-plane all"},
		"during a rotation":          {master: master{rewritten: "kube-controller-manager", flag: "--root-ca-file=/pki/both-cas.crt"}, runs: "control-plane all"},
		"an edit of etcd":            {master: master{rewritten: "etcd", flag: "--log-level=debug"}, runs: "etcd local, version", findings: 1},
		"an edit of the scheduler":   {master: master{rewritten: "kube-scheduler", flag: "--v=1"}, runs: "control-plane all, version", findings: 1},
		"another release differs":    {master: master{rewritten: "etcd", flag: "--log-level=debug", otherRelease: true}, runs: "etcd local, version"},
		"another release refuses":    {master: master{rewritten: "etcd", otherRelease: true, failure: failure}, runs: "etcd local, version"},
		"the record's release fails": {master: master{rewritten: "etcd", failure: failure}, runs: "etcd local, version", err: failure},
	} {
		found, err := Manifests(t.Context(), &row.master, &inventory.Cluster{}, inventory.Host{}, row.thorough)
		if runs := strings.Join(row.master.runs, ", "); runs != row.runs || len(found) != row.findings || !errors.Is(err, row.err) {
			t.Errorf("%s: ran %q, and found %v, %v", name, runs, found, err)
		}
	}
}
