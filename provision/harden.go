package provision

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
)

// hardenFrom is the fewest masters that allow an etcd restart without an outage. Smaller
// clusters are for evaluation only.
const hardenFrom = 3

const (
	clusterFlag  = "--initial-cluster="
	stateFlag    = "--initial-cluster-state="
	stateExists  = "existing"
	configMap    = "kubeadm-config"
	configMapKey = "ClusterConfiguration"
)

// rememberExisting stores initial-cluster-state=existing in kubeadm's ConfigMap. Otherwise
// an upgrade would write a manifest that lets etcd bootstrap an empty cluster after losing
// its data directory.
func (a *apply) rememberExisting() phase.Phase {
	return phase.Phase{
		Name: "etcd-state",
		Done: func(ctx context.Context) (bool, error) {
			_, _, changed, err := a.existingConfig(ctx)
			return !changed, err
		},
		Do: func(ctx context.Context) error {
			client, cm, _, err := a.existingConfig(ctx)
			if err != nil {
				return err
			}
			_, err = client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Update(ctx, cm, metav1.UpdateOptions{})
			return err
		},
		After:   []string{"init"},
		Explain: func(context.Context) ([]phase.Change, error) { return explainExisting(), nil },
		// kubeadm init never writes it.
		Foresee: func(context.Context, []string) (phase.State, []phase.Change, error) {
			return phase.ToChange, explainExisting(), nil
		},
	}
}

// existingConfig returns kubeadm's ConfigMap with the flag set, and whether
// that changed it.
func (a *apply) existingConfig(ctx context.Context) (*kube.Client, *corev1.ConfigMap, bool, error) {
	client, err := a.anyAPI(ctx)
	if err != nil {
		return nil, nil, false, err
	}
	cm, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, configMap, metav1.GetOptions{})
	if err != nil {
		return nil, nil, false, err
	}
	document, changed, err := withExistingState([]byte(cm.Data[configMapKey]))
	if err != nil {
		return nil, nil, false, fmt.Errorf("ConfigMap %s: %w", configMap, err)
	}
	cm.Data[configMapKey] = string(document)
	return client, cm, changed, nil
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
			if m["value"] == stateExists {
				return document, false, nil
			}
			m["value"] = stateExists
			out, err := yaml.Marshal(config)
			return out, true, err
		}
	}
	local["extraArgs"] = append(args, map[string]any{"name": "initial-cluster-state", "value": stateExists})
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

// hardenInTurn hardens one master at a time. Each is back in the balancers before the next
// is drained.
func (a *apply) hardenInTurn(masters []inventory.Host) phase.Stage {
	var s phase.Stage
	for _, ih := range masters {
		s.Phases = append(s.Phases, a.harden(ih), a.readmit(ih))
	}
	return s
}

// harden makes a master's etcd refuse to start on an empty data directory. Joined masters
// already do. The first master's etcd needs one restart, behind the quorum gate.
func (a *apply) harden(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "harden-etcd", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			h, err := a.host(ih.Name)
			if err != nil {
				return false, err
			}
			manifest, err := h.ReadFile(ctx, etcdManifest)
			if err != nil {
				return false, err
			}
			_, changed, err := hardened(manifest)
			return !changed, err
		},
		Needs: []phase.Check{a.quorum("harden " + ih.Name)},
		Do: func(ctx context.Context) error {
			// A new cluster has no clients yet, so it needs no graceful shutdown.
			goes := "now"
			if a.established {
				goes = "leave"
				if err := a.leave(ctx, ih); err != nil {
					return err
				}
			}
			if _, err := a.allowed(ctx, restartOf(ih), etcd.PreGateBudget); err != nil {
				return err
			}
			h, err := a.host(ih.Name)
			if err != nil {
				return err
			}
			manifest, err := h.ReadFile(ctx, etcdManifest)
			if err != nil {
				return err
			}
			changed, _, err := hardened(manifest)
			if err != nil {
				return err
			}
			return wake(ctx, h, replaceEtcdManifest(ctx, h, ih, changed, goes))
		},
		Undo:        func(ctx context.Context) error { return a.enable(ctx, ih) },
		Gate:        []phase.Check{a.etcdRunsHardened(ih), a.quorum("harden " + ih.Name), a.columnRuns(ih)},
		GateTimeout: restartGate,
		After:       []string{"init", "join"},
		Explain:     func(ctx context.Context) ([]phase.Change, error) { return a.explainHarden(ctx, ih) },
		Foresee:     func(context.Context, []string) (phase.State, []phase.Change, error) { return a.foreseeHarden(ih) },
	}
}

// wake starts the kubelet if err comes from a failed step. A step that stopped the kubelet
// and was then killed cannot restart it.
func wake(ctx context.Context, h host.Host, err error) error {
	var ended *kube.StepError
	if !errors.As(err, &ended) { // a step that is still running restarts the kubelet itself
		return err
	}
	return errors.Join(err, runAll(ctx, h, []string{"systemctl", "start", "kubelet.service"}))
}

// hardened rewrites a manifest so that etcd refuses to start on an empty data directory,
// and reports whether it changed.
func hardened(manifest []byte) ([]byte, bool, error) {
	var pod corev1.Pod
	if err := yaml.UnmarshalStrict(manifest, &pod); err != nil {
		return nil, false, fmt.Errorf("%s: %w", etcdManifest, err)
	}
	if len(pod.Spec.Containers) != 1 {
		return nil, false, fmt.Errorf("%s: %d containers, want one", etcdManifest, len(pod.Spec.Containers))
	}
	command := &pod.Spec.Containers[0].Command
	to := hardenedCommand(*command)
	if slices.Equal(*command, to) {
		return manifest, false, nil
	}
	*command = to
	out, err := yaml.Marshal(pod)
	return out, true, err
}

// hardenedCommand sets the two flags that etcd reads when it has no data. State "existing"
// keeps it from bootstrapping a cluster. An initial cluster without peers keeps it from
// fetching its old ID and voting with an empty log.
func hardenedCommand(command []string) []string {
	var out []string
	for _, arg := range command {
		if members, ok := strings.CutPrefix(arg, clusterFlag); ok {
			arg = clusterFlag + itself(command, members)
		}
		if !strings.HasPrefix(arg, stateFlag) || arg == stateFlag+stateExists {
			out = append(out, arg)
		}
	}
	if !slices.Contains(out, stateFlag+stateExists) {
		out = append(out, stateFlag+stateExists)
	}
	return out
}

// itself reduces an initial cluster, "cp-1=https://198.51.100.21:2380,...", to the entry
// for the command's --name. A list without that entry is returned unchanged: it also keeps
// etcd from starting on an empty directory.
func itself(command []string, members string) string {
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

// endFunctions defines the shell functions "processes" and "ends NAME ARGUMENT SIGNAL
// FIFTHS". ends signals a process and waits up to FIFTHS fifths of a second for it to
// exit.
const endFunctions = kube.ProcessFunction + `ends() {
	kill -s "$3" $(processes "$1" "$2") 2>/dev/null || return 0
	for _ in $(seq "$4"); do
		if [ -z "$(processes "$1" "$2")" ]; then return; fi
		sleep 0.2
	done
}
`

// endColumn stops the kubelet and the four static pods; an exit trap restarts the kubelet.
// $api and $etcd are arguments that identify this host's API server and etcd. $grace
// limits the API server's graceful shutdown, in fifths of a second. Use 0 if it has no
// clients.
//
// It releases the controller manager's and scheduler's leases, which they keep on exit.
// Failover then takes 2 s instead of 15 s, during which Services would miss pod changes.
// $node is the Node name; leases carry the hostname, which may differ.
const endColumn = `trap 'systemctl start kubelet.service' EXIT
systemctl stop kubelet.service
` + endFunctions + `ends kube-apiserver "$api" TERM "$grace"
ends kube-apiserver "$api" KILL 25
ends kube-controller --kubeconfig=/etc/kubernetes/controller-manager.conf TERM 25
ends kube-scheduler --kubeconfig=/etc/kubernetes/scheduler.conf TERM 25
if [ "$grace" != 0 ] && command -v kubectl >/dev/null; then
	for lease in kube-controller-manager kube-scheduler; do
		holder=$(kubectl --kubeconfig /etc/kubernetes/admin.conf --namespace kube-system get lease "$lease" \
			--output 'jsonpath={.spec.holderIdentity}' --request-timeout=5s) || continue
		case $holder in
		"$node"_* | "$(uname -n)"_*) kubectl --kubeconfig /etc/kubernetes/admin.conf --namespace kube-system patch lease "$lease" --type json --request-timeout=5s \
			--patch '[{"op":"test","path":"/spec/holderIdentity","value":"'"$holder"'"},{"op":"replace","path":"/spec/holderIdentity","value":""}]' || true ;;
		esac
	done
	kubectl --kubeconfig /etc/kubernetes/admin.conf --namespace kube-system delete pod \
		"etcd-$node" "kube-apiserver-$node" "kube-controller-manager-$node" "kube-scheduler-$node" \
		--grace-period=0 --force --wait=false --ignore-not-found --request-timeout=5s || true
fi
ends etcd "$etcd" TERM 50
ends etcd "$etcd" KILL 25
`

// swapScript changes the manifest of etcd while the kubelet is stopped: a
// running kubelet takes over 40 s to act on it, one that starts acts at once.
//
// It first stops all four static pods, so the kubelet starts etcd and the API server
// together, in 4 s. Each would cause trouble if left running. The old etcd would stay
// until the kubelet reaches the API server, and the new one would crash once on its port
// (18 s). An API server that outlives its etcd reports ready while some etcd clients still
// back off, and fails writes for seconds. A controller manager or scheduler that outlives
// its API server stays leader but sees no new pod for 10 s.
//
// If $6 is "leave", the API server shuts down gracefully: it reports not ready, keeps
// serving briefly, sends its clients elsewhere and exits. It is killed after 30 s, as the
// kubelet would do. "now" kills it at once.
//
// If kubectl is installed, the mirror pods are deleted through the endpoint. Otherwise the
// kubelet deletes them itself, which can block it for 34 s.
//
//	$1 the new manifest   $2 where it belongs   $3 the node's name
//	$4 $5 arguments that tell this host's etcd and API server from others
const swapScript = `set -eu
node=$3 etcd=$4 api=$5
case $6 in
leave) grace=150 ;;
*) grace=1 ;;
esac
` + endColumn + `mv -f -- "$1" "$2"
`

// replaceEtcdManifest installs a new etcd manifest in one detached step, so that the
// kubelet is never left stopped. goes is "leave" to shut the API server down gracefully,
// or "now" to kill it.
func replaceEtcdManifest(ctx context.Context, h host.Host, ih inventory.Host, content []byte, goes string) error {
	staged := path.Join(stateDir, "manifests", path.Base(etcdManifest))
	if _, err := h.Upload(ctx, host.File{Path: staged, Mode: 0o600, Content: content}); err != nil {
		return err
	}
	return kube.RunStep(ctx, h, "manifest-etcd", nil, "sh", "-c", swapScript, "sh", staged, etcdManifest, ih.Name, etcdArgument(ih), apiArgument(ih), goes)
}
