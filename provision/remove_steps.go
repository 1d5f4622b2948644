package provision

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// remover identifies a cordon set by remove.
const remover = "remove"

// ready verifies before any change that the cluster can run without the host. It shows the
// quorum numbers before and after.
func (r *removal) ready() phase.Phase {
	p := phase.Phase{Name: "ready", GateTimeout: restartGate}
	if r.going.Role == inventory.RoleControlPlane {
		balancers := r.kept.Cluster.Balancers()
		if r.ours && r.Cluster.Balances(r.going) {
			balancers = append(balancers, r.going)
		}
		p.Gate = append(p.Gate, r.ownBalancers(balancers))
	}
	if r.member.ID == 0 {
		p.Gate = append(p.Gate, r.kept.quorumWith(etcd.Want{What: "before any change", Learners: etcd.AnyLearners}))
		return p
	}
	p.Gate = append(p.Gate, phase.Check{Name: "the other masters to hold quorum without " + r.Host, Run: func(ctx context.Context) error {
		op := r.operation()
		v, err := r.allowed(ctx, op, etcd.PreGateBudget)
		if err != nil {
			return phase.Final(err)
		}
		return phase.Final(spareAfter(v, etcd.Project(v, op), r.Force))
	}})
	if r.Cluster.Balances(r.going) {
		for _, ih := range r.kept.Cluster.Balancers() { // one of them takes the VIP
			p.Gate = append(p.Gate, r.kept.unitActive(ih, "keepalived"))
		}
	}
	for _, ih := range r.kept.Cluster.ControlPlanes() {
		if len(r.kept.Cluster.Balancers()) > 0 {
			p.Gate = append(p.Gate, r.kept.served(ih))
		}
	}
	return p
}

// operation returns the removal of the host's member. An unresponsive member counts as
// live too: we control its host, so it cannot come back.
func (r *removal) operation() etcd.Operation {
	op := etcd.Operation{Kind: etcd.OpRemoveLive, Host: r.Host, ID: r.member.ID, PeerURL: peerURL(r.going), Force: r.Force}
	if r.member.Role == etcd.Learner {
		op.Kind = etcd.OpRemoveLearner
	}
	return op
}

// spareAfter refuses, unless forced, a removal that drops fault tolerance to zero.
func spareAfter(v etcd.Verdict, d etcd.Decision, force bool) error {
	if d.Before.CanLose <= 0 || d.After.CanLose > 0 || force {
		return nil
	}
	d.Overrulable = true
	return &etcd.QuorumError{What: d.Op.String(), Verdict: v, Decision: &d,
		Reason: fmt.Sprintf("the cluster can lose %d now, and none afterwards", d.Before.CanLose),
		Run:    "join another master first: add it to the inventory and run ha-install apply INVENTORY; or use --force if this host will rejoin right away"}
}

// snapshot takes a backup before the member is removed.
func (r *removal) snapshot() phase.Phase {
	return phase.Phase{
		Name: "backup",
		Done: func(context.Context) (bool, error) { return r.member.ID == 0, nil },
		Do: func(ctx context.Context) error {
			_, err := r.backupTo(ctx, r.Backup)
			return err
		},
		Explain: func(context.Context) ([]phase.Change, error) { return explainBackup(r.Backup), nil },
	}
}

// drain evicts the host's pods, respecting disruption budgets. A stopped kubelet cannot
// terminate pods, so those are deleted with the Node.
func (r *removal) drain() phase.Phase {
	p := drainNode(r.kept.Site, r.Host, remover, kube.DrainOptions{Timeout: r.DrainTimeout, Force: r.DeleteUnmanaged})
	p.Done = func(ctx context.Context) (bool, error) {
		if !r.node {
			return true, nil
		}
		h, err := r.host(r.Host)
		if err != nil {
			return false, err
		}
		up, err := active(ctx, h, "kubelet")
		return !up, err
	}
	return p
}

// goodbyeScript shuts the API server down gracefully, so its clients move while it can
// still answer. The kubelet starts a new one, which no balancer uses. $1 is an argument
// that identifies the process.
const goodbyeScript = `set -eu
` + endFunctions + `old=$(processes kube-apiserver "$1")
[ -n "$old" ] || exit 0
kill -s TERM $old 2>/dev/null || exit 0
for _ in $(seq 150); do
	left=
	for p in $old; do
		[ -d "/proc/$p" ] && left=$p
	done
	[ -n "$left" ] || exit 0
	sleep 0.2
done
`

const stepGoodbye = "apiserver-goodbye"

// removeMember removes the etcd member by ID while it still runs. Stopping it first would
// cost a vote.
func (r *removal) removeMember() phase.Phase {
	return phase.Phase{
		Name: "remove-member", Host: r.Host,
		Done: func(context.Context) (bool, error) { return r.member.ID == 0, nil },
		Do: func(ctx context.Context) error {
			if err := r.handOn(ctx, r.going); err != nil {
				return err
			}
			h, err := r.host(r.Host)
			if err != nil {
				return err
			}
			if err := kube.RunStep(ctx, h, stepGoodbye, sayIn(ctx), "sh", "-c", goodbyeScript, "sh", "--advertise-address="+r.going.IP().String()); err != nil {
				return err
			}
			if _, err := r.allowed(ctx, r.operation(), etcd.PreGateBudget); err != nil {
				return err
			}
			_, err = r.members.Do(ctx, r.operation(), etcd.Want{Watch: sayMissing(ctx)}, etcd.PreGateBudget)
			return err
		},
		Gate:        []phase.Check{r.kept.quorumWithin("without " + r.Host)},
		GateTimeout: restartGate,
		Explain: func(ctx context.Context) ([]phase.Change, error) {
			d := etcd.Project(r.members.Look(ctx, etcd.Options{ReadOnly: true}), r.operation())
			return []phase.Change{{Kind: changeMembership, Name: r.Host, Text: "member " + r.member.ID.String() + " is removed by its ID, before anything on the host is stopped", Figures: figures(d.Before, d.After)}}, nil
		},
	}
}

// clean removes all cluster state from the host. It moves keys and data aside.
func (r *removal) clean() phase.Phase {
	p := r.resetNode(r.going)
	p.Name = "clean"
	p.Done = func(context.Context) (bool, error) { return !r.ours, nil }
	p.Explain = func(context.Context) ([]phase.Change, error) {
		return []phase.Change{{Kind: changeClean, Name: r.Host, Text: "kubelet and containers are stopped; /etc/kubernetes and etcd's data are moved aside, never deleted"}}, nil
	}
	return p
}

// deleteNode deletes the Node once nothing on the host can register it again.
func (r *removal) deleteNode() phase.Phase {
	return deleteNode(r.kept, r.Host, func() bool { return r.node })
}

// deleteNode returns a phase that deletes a Node through the masters of a.
func deleteNode(a *apply, name string, there func() bool) phase.Phase {
	return phase.Phase{
		Name: "delete-node", Host: name,
		Done: func(context.Context) (bool, error) { return !there(), nil },
		Do: func(ctx context.Context) error {
			client, err := a.anyAPI(ctx)
			if err != nil {
				return err
			}
			return client.DeleteNode(ctx, name)
		},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeObject, Name: "Node " + name, Text: "is deleted"}}, nil
		},
	}
}

// forgetNames removes the host's names from kubeadm's ConfigMap, so future certificates
// omit them.
func (r *removal) forgetNames() phase.Phase {
	return forgetNames(r.kept, r.Cluster)
}

// forgetNames returns a phase that removes from kubeadm's ConfigMap the SANs that before
// has and a's inventory lacks.
func forgetNames(a *apply, before *inventory.Cluster) phase.Phase {
	wanted := func(ctx context.Context) (*kube.Client, *corev1.ConfigMap, bool, error) {
		client, err := a.anyAPI(ctx)
		if err != nil {
			return nil, nil, false, err
		}
		cm, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, configMap, metav1.GetOptions{})
		if err != nil {
			return nil, nil, false, err
		}
		gone, err := namesGone(before, a.Cluster)
		if err != nil {
			return nil, nil, false, err
		}
		document, changed, err := withoutNames([]byte(cm.Data[configMapKey]), gone)
		if err != nil {
			return nil, nil, false, fmt.Errorf("ConfigMap %s: %w", configMap, err)
		}
		cm.Data[configMapKey] = string(document)
		return client, cm, changed, nil
	}
	return phase.Phase{
		Name: "kubeadm-config",
		Done: func(ctx context.Context) (bool, error) {
			_, _, changed, err := wanted(ctx)
			return !changed, err
		},
		Do: func(ctx context.Context) error {
			client, cm, _, err := wanted(ctx)
			if err != nil {
				return err
			}
			_, err = client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Update(ctx, cm, metav1.UpdateOptions{})
			return err
		},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeObject, Name: "ConfigMap kube-system/" + configMap, Text: "apiServer.certSANs: without the names of the host"}}, nil
		},
	}
}

// namesGone returns the certificate SANs that before has and after lacks.
func namesGone(before, after *inventory.Cluster) ([]string, error) {
	var names [2][]string
	for i, c := range []*inventory.Cluster{before, after} {
		document, err := kubeadm.ClusterConfiguration(c, true)
		if err != nil {
			return nil, err
		}
		var config struct {
			APIServer struct{ CertSANs []string }
		}
		if err := yaml.Unmarshal(document, &config); err != nil {
			return nil, err
		}
		names[i] = config.APIServer.CertSANs
	}
	return slices.DeleteFunc(names[0], func(name string) bool { return slices.Contains(names[1], name) }), nil
}

// withoutNames removes names from a ClusterConfiguration's certSANs. It preserves all
// other fields, including unknown ones.
func withoutNames(document []byte, gone []string) ([]byte, bool, error) {
	var config map[string]any
	if err := yaml.Unmarshal(document, &config); err != nil {
		return nil, false, err
	}
	server, _ := config["apiServer"].(map[string]any)
	sans, _ := server["certSANs"].([]any)
	left := slices.DeleteFunc(slices.Clone(sans), func(san any) bool {
		name, ok := san.(string)
		return ok && slices.Contains(gone, name)
	})
	if len(left) == len(sans) {
		return document, false, nil
	}
	server["certSANs"] = left
	out, err := yaml.Marshal(config)
	return out, true, err
}

// letGo marks the host as removed. It can then join any cluster, and an apply that still
// lists it reports the rejoin. This comes last, so an interrupted removal reruns in full.
func (r *removal) letGo() phase.Phase {
	return phase.Phase{
		Name: "release", Host: r.Host,
		Done: func(context.Context) (bool, error) { return !r.ours, nil },
		Do: func(ctx context.Context) error {
			h, err := r.host(r.Host)
			if err != nil {
				return err
			}
			if err := runAll(ctx, h, []string{"rm", "-rf", stateDir + "/kubeadm", stateDir + "/manifests", stateDir + "/owed", restoreFile, restoreDir}); err != nil {
				return err
			}
			note, err := json.Marshal(marker{Removed: fmt.Sprintf("from cluster %s, %s by %s", r.Cluster.Metadata.Name, time.Now().UTC().Format(time.RFC3339), r.Operation.Operator)})
			if err != nil {
				return err
			}
			if _, err = h.Upload(ctx, host.File{Path: markerFile, Mode: 0o644, Content: note}); err != nil {
				return err
			}
			phase.Tell(ctx, stillListed(r.Host))
			return nil
		},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeFile, Name: markerFile, Text: "says that the host was taken out"}}, nil
		},
	}
}

// stillListed reminds the operator to update the inventory.
func stillListed(name string) string {
	return name + " is out of the cluster but still in the inventory: delete its lines there, or the next ha-install apply INVENTORY joins it again"
}
