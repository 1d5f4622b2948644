package controlplane

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/repoint"
	"github.com/ha-install/ha-install/templates/timing"
)

// MinMastersToHarden is the fewest masters that allow an etcd restart without an outage. Smaller
// clusters are for evaluation only.
const MinMastersToHarden = 3

// The flags that etcd reads when it has no data, and the state that forbids a bootstrap.
const (
	clusterFlag = "--initial-cluster="
	StateFlag   = "--initial-cluster-state="
	StateExists = "existing"
)

// StoreClusterStateExisting stores initial-cluster-state=existing in kubeadm's ConfigMap. Otherwise
// an upgrade would write a manifest that lets etcd bootstrap an empty cluster after losing
// its data directory.
func StoreClusterStateExisting(s *session.Session) phase.Phase {
	p := phase.Phase{Name: "etcd-state", After: []string{"init"}, Explain: phase.Explains(explainClusterState()...)}
	return repoint.KubeadmConfig(s, p, func(document []byte) ([]byte, error) {
		document, _, err := withExistingState(document)
		return document, err
	})
}

// withExistingState sets initial-cluster-state in a v1beta4
// ClusterConfiguration and leaves every other field, known to us or not, alone.
func withExistingState(document []byte) ([]byte, bool, error) {
	var config map[string]any
	if err := yaml.Unmarshal(document, &config); err != nil {
		return nil, false, err
	}
	local := submap(submap(config, "etcd"), "local")
	args, _ := local["extraArgs"].([]any)
	for _, arg := range args {
		if m, ok := arg.(map[string]any); ok && m["name"] == "initial-cluster-state" {
			if m["value"] == StateExists {
				return document, false, nil
			}
			m["value"] = StateExists
			out, err := yaml.Marshal(config)
			return out, true, err
		}
	}
	local["extraArgs"] = append(args, map[string]any{"name": "initial-cluster-state", "value": StateExists})
	out, err := yaml.Marshal(config)
	return out, true, err
}

func submap(m map[string]any, key string) map[string]any {
	sub, ok := m[key].(map[string]any)
	if !ok {
		sub = map[string]any{}
		m[key] = sub
	}
	return sub
}

// HardenAllEtcd hardens one master at a time. Each is back in the balancers before the next
// is drained.
func HardenAllEtcd(k *node.Kit, masters []inventory.Host) phase.Stage {
	var s phase.Stage
	for _, ih := range masters {
		s.Phases = append(s.Phases, hardenEtcd(k, ih).Phases(k)...)
	}
	return s
}

// hardenEtcd makes a master's etcd refuse to start on an empty data directory. Most already
// do. A cluster that grew from one master, or was restored, needs one restart behind the quorum gate.
func hardenEtcd(k *node.Kit, ih inventory.Host) Turn {
	h := k.On(ih.Name)
	return Turn{
		Name: "harden-etcd", Verb: "harden", Host: ih, Exceptions: Exceptions{NoClients: !k.Established},
		Done: func(ctx context.Context) (bool, error) {
			manifest, err := h.ReadFile(ctx, layout.EtcdManifest)
			if err != nil {
				return false, err
			}
			_, changed, err := HardenedManifest(manifest)
			return !changed, err
		},
		Needs: []phase.Check{gate.Quorum(k.Session, "harden "+ih.Name)},
		Change: func(ctx context.Context, graceful bool) error {
			shutdown := "now"
			if graceful {
				shutdown = "leave"
			}
			manifest, err := h.ReadFile(ctx, layout.EtcdManifest)
			if err != nil {
				return err
			}
			changed, _, err := HardenedManifest(manifest)
			if err != nil {
				return err
			}
			return StartKubeletAfterFailure(ctx, h, replaceEtcdManifest(ctx, h, ih, changed, shutdown))
		},
		TookEffect: []phase.Check{EtcdRunsHardened(k.Session, ih)},
		After:      []string{"init", "join"},
		Explain:    func(ctx context.Context) ([]phase.Change, error) { return explainHarden(ctx, k, ih) },
		Foresee: func(ctx context.Context, _ []string) (phase.State, []phase.Change, error) {
			return predictHarden(ctx, k, ih)
		},
	}
}

// HardenedManifest rewrites a manifest so that etcd refuses to start on an empty data directory,
// and reports whether it changed.
func HardenedManifest(manifest []byte) ([]byte, bool, error) {
	manifest, changed, err := EditPod(manifest, func(pod *corev1.Pod) error {
		pod.Spec.Containers[0].Command = hardenedCommand(pod.Spec.Containers[0].Command)
		return nil
	})
	if err != nil {
		return nil, false, fmt.Errorf("%s: %w", layout.EtcdManifest, err)
	}
	return manifest, changed, nil
}

// hardenedCommand sets the two flags that etcd reads when it has no data. State "existing"
// keeps it from bootstrapping a cluster. An initial cluster without peers keeps it from
// fetching its old ID and voting with an empty log.
func hardenedCommand(command []string) []string {
	var out []string
	for _, arg := range command {
		if members, ok := strings.CutPrefix(arg, clusterFlag); ok {
			arg = clusterFlag + ownClusterEntry(command, members)
		}
		if !strings.HasPrefix(arg, StateFlag) || arg == StateFlag+StateExists {
			out = append(out, arg)
		}
	}
	if !slices.Contains(out, StateFlag+StateExists) {
		out = append(out, StateFlag+StateExists)
	}
	return out
}

// ownClusterEntry reduces an initial cluster, "cp-1=https://198.51.100.21:2380,...", to the entry
// for the command's --name. A list without that entry is returned unchanged: it also keeps
// etcd from starting on an empty directory.
func ownClusterEntry(command []string, members string) string {
	for _, arg := range command {
		name, ok := strings.CutPrefix(arg, "--name=")
		for m := range strings.SplitSeq(members, ",") {
			if ok && strings.HasPrefix(m, name+"=") {
				return m
			}
		}
	}
	return members
}

var swapEtcdManifestScript = shell.Script(scripts, "controlplane/swap_etcd_manifest.sh", shell.Values{
	"API_SERVER_EXIT_POLLS": timing.Polls(timing.APIServerExit),
	"STOP_COMPONENTS":       StopComponentsScript,
})

// RestartEtcdWith restarts a master's control plane components with a new etcd manifest.
// It is for the Change of a Turn.
func RestartEtcdWith(ctx context.Context, h host.Host, ih inventory.Host, manifest []byte) error {
	return StartKubeletAfterFailure(ctx, h, replaceEtcdManifest(ctx, h, ih, manifest, "leave"))
}

// replaceEtcdManifest installs a new etcd manifest in one detached step, so that the
// kubelet is never left stopped. shutdown is "leave" to shut the API server down gracefully,
// or "now" to kill it.
func replaceEtcdManifest(ctx context.Context, h host.Host, ih inventory.Host, content []byte, shutdown string) error {
	staged := path.Join(layout.StateDir, "manifests", path.Base(layout.EtcdManifest))
	if _, err := h.Upload(ctx, host.File{Path: staged, Mode: 0o600, Content: content}); err != nil {
		return err
	}
	return kubehost.RunStep(ctx, h, "manifest-etcd", nil, "sh", "-c", swapEtcdManifestScript, "sh", staged, layout.EtcdManifest, ih.Name, layout.EtcdArgument(ih), layout.APIArgument(ih), shutdown)
}

// EtcdRunsHardened waits until the etcd process, not just its manifest, has the flags that
// keep it from starting on an empty data directory.
func EtcdRunsHardened(s *session.Session, ih inventory.Host) phase.Check {
	return phase.Check{Name: "etcd on " + ih.Name + " to run with its new manifest", Run: func(ctx context.Context) error {
		// pgrep is not on every minimal host; /proc is.
		out, err := s.On(ih.Name).Query(ctx, "sh", "-c", EtcdCommandScript)
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(out)) {
			if command := strings.Fields(line); slices.Equal(command, hardenedCommand(command)) {
				return nil
			}
		}
		return errors.New("etcd is not running with the new flags: " + strings.TrimSpace(string(out)))
	}}
}

// EtcdCommandScript prints the command line of each etcd process.
var EtcdCommandScript = shell.Script(scripts, "controlplane/etcd_command.sh", nil)

func explainClusterState() []phase.Change {
	return []phase.Change{{
		Kind: phase.ChangeObject, Name: "ConfigMap kube-system/" + layout.KubeadmConfigMap,
		Text: "etcd.local.extraArgs: initial-cluster-state=" + StateExists,
	}}
}

// hardenChange returns the plan entries for restarting one member with a hardened manifest.
func hardenChange(k *node.Kit, ih inventory.Host, v quorum.Verdict, diff phase.Change) []phase.Change {
	d := quorum.Project(v, gate.MemberRestart(ih))
	changes := []phase.Change{diff}
	if k.Established {
		changes = append(changes, balancer.ExplainDrain(k.Session, ih)...)
	}
	shutdown := "together with its etcd"
	if k.Established {
		shutdown = "it sends its clients to the others before it ends"
	}
	return append(changes,
		phase.Change{Kind: phase.ChangeRestart, Name: "kube-apiserver", Text: shutdown},
		phase.Change{
			Kind: phase.ChangeRestart, Name: "etcd",
			Text:    "one member; the others hold quorum meanwhile",
			Figures: gate.QuorumFigures(d.Before, d.After),
		})
}

func explainHarden(ctx context.Context, k *node.Kit, ih inventory.Host) ([]phase.Change, error) {
	manifest, err := k.On(ih.Name).ReadFile(ctx, layout.EtcdManifest)
	if err != nil {
		return nil, err
	}
	changed, _, err := HardenedManifest(manifest)
	if err != nil {
		return nil, err
	}
	planned := k.PlannedEtcd()
	if planned == nil {
		v := k.Etcd.Probe(ctx, etcd.Options{})
		planned = &v
	}
	return hardenChange(k, ih, *planned, node.ExplainFile(k, host.File{
		Path: layout.EtcdManifest, Mode: 0o600, Content: changed,
	}, manifest, true)), nil
}

// predictHarden predicts a change only for an etcd that kubeadm init starts by itself.
func predictHarden(ctx context.Context, k *node.Kit, ih inventory.Host) (phase.State, []phase.Change, error) {
	if k.Established || ih.Name != k.First.Name {
		return phase.AlreadyDone, nil, nil
	}
	if first, err := findFirstEtcd(ctx, k); err != nil || first != etcdByKubeadm {
		return phase.AlreadyDone, nil, err
	}
	v := quorum.Verdict{}
	if planned := k.PlannedEtcd(); planned != nil {
		v = *planned
	}
	v.State = quorum.Pass // the preceding gate ensures this
	return phase.ToChange, hardenChange(k, ih, v, phase.Change{
		Kind: phase.ChangeFile, Name: layout.EtcdManifest, Text: StateFlag + StateExists,
	}), nil
}
