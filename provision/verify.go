package provision

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
)

const verifyGate = 5 * time.Minute

// verify proves the finished cluster: votes, data, columns, leaders, backends,
// nodes. It changes nothing.
func (a *apply) verify() phase.Phase { return a.verifyBy(a.allVotes()) }

// verifyBy is verify with another look at etcd's members.
func (a *apply) verifyBy(votes phase.Check) phase.Phase {
	gate := []phase.Check{votes}
	for _, ih := range a.Cluster.ControlPlanes() {
		gate = append(gate, a.columnWell(ih))
	}
	gate = append(gate, a.leaders())
	if len(a.Cluster.Balancers()) > 0 { // first: whoever asks two that hold the VIP hangs
		gate = append(gate, a.oneHolder())
	}
	gate = append(gate, a.allBackends())
	for _, ih := range a.Cluster.Nodes() {
		gate = append(gate, a.nodeReady(ih))
	}
	if a.Cluster.Spec.Network.CNI.Plugin == inventory.CNIFlannel {
		gate = append(gate, a.podNetworks())
	}
	return phase.Phase{Name: "verify", Gate: gate, GateTimeout: verifyGate}
}

// verifyWhole is verify, and says which Nodes were left alone.
func (a *apply) verifyWhole() phase.Phase {
	p := a.verify()
	p.Gate = append(p.Gate, a.tellOthers())
	return p
}

// tellOthers names the Nodes that the inventory does not have. They may be somebody
// else's; whoever has only deleted a host's lines expects it to be gone.
func (a *apply) tellOthers() phase.Check {
	return phase.Check{Name: "the list of Nodes", Run: func(ctx context.Context) error {
		client, err := a.anyAPI(ctx)
		if err != nil {
			return err
		}
		list, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		var others []string
		for _, n := range list.Items {
			if _, ours := a.Cluster.HostByName(n.Name); !ours {
				others = append(others, n.Name)
			}
		}
		if len(others) > 0 {
			phase.Tell(ctx, fmt.Sprintf("left alone, as the inventory does not have them: %s\n  one that is to leave the cluster: put its lines back, then ha-install remove INVENTORY %s", strings.Join(others, ", "), others[0]))
		}
		return nil
	}}
}

// allVotes wants as many voters as the inventory has masters, no learner, one
// cluster ID and equal hashes of the data.
func (a *apply) allVotes() phase.Check {
	return a.quorumWith(etcd.Want{What: "verify", Voters: len(a.Cluster.ControlPlanes()), AllHealthy: true, Hash: true})
}

// leaders wants a leader of each component, among the masters.
func (a *apply) leaders() phase.Check { return a.led(kube.LeaseStale) }

// led is leaders, of which each has said so within that time, or says so while
// we look, whatever the clock of this machine says: one that has died holds its
// lease on.
func (a *apply) led(within time.Duration) phase.Check {
	renewed := map[string]time.Time{} // when they were first looked at
	return phase.Check{Name: "controller-manager and scheduler to have leaders", Run: func(ctx context.Context) error {
		client, err := a.anyAPI(ctx)
		if err != nil {
			return err
		}
		leaders, err := client.Elected(ctx)
		if err != nil {
			return err
		}
		for _, l := range leaders {
			if _, ok := a.masterCalled(ctx, l.Node); !ok {
				return fmt.Errorf("%s is led by %s, which is no master of the inventory, nor the host name of one", l.Component, l.Node)
			}
			first, looked := renewed[l.Component]
			if !looked {
				renewed[l.Component] = l.Renewed
			}
			if age := l.Age.Duration(); age > within && (!looked || l.Renewed.Equal(first)) {
				return fmt.Errorf("%s: last leader %s has not renewed for %s, by the clock of this machine", l.Component, l.Node, age.Round(time.Second))
			}
		}
		clear(renewed) // the next one to ask looks anew
		return nil
	}}
}

// podNetworks wants flannel to have set up every node: pods can start there.
func (a *apply) podNetworks() phase.Check {
	return phase.Check{Name: "the pod network on every node", Run: func(ctx context.Context) error {
		client, err := a.anyAPI(ctx)
		if err != nil {
			return err
		}
		return client.FlannelRuns(ctx, namesOf(a.Cluster.Nodes())...)
	}}
}

// allBackends wants every master to see every master at the endpoint.
func (a *apply) allBackends() phase.Check {
	return phase.Check{Name: "all masters at the endpoint", Run: func(ctx context.Context) error {
		return a.onAll(ctx, a.Cluster.ControlPlanes(), func(ctx context.Context, ih inventory.Host, _ host.Host) error {
			return a.backends(ctx, ih)
		})
	}}
}

// dataPath runs a pod on every node and has each reach every other by pod IP,
// Service and DNS name. It is done once for a set of nodes and a network: what
// it proved is noted in the cluster, so that a second apply changes nothing.
func (a *apply) dataPath() phase.Phase {
	return phase.Phase{
		Name: "data-path",
		Done: func(ctx context.Context) (bool, error) {
			if a.probeImage() == "" {
				phase.Tell(ctx, "the data path between pods was not checked: no image with purpose \"probe\" is in the bundle")
				return true, nil
			}
			client, err := a.anyAPI(ctx)
			if err != nil {
				return false, err
			}
			if waits, err := a.awaitsNetwork(ctx, client); waits || err != nil {
				return waits, err
			}
			now, err := a.pathsNow(ctx, client)
			if err != nil {
				return false, err
			}
			noted, err := client.Noted(ctx, kube.NoteDataPath)
			return now.within(noted), err
		},
		Do: func(ctx context.Context) error {
			client, err := a.anyAPI(ctx)
			if err != nil {
				return err
			}
			now, err := a.pathsNow(ctx, client)
			if err != nil {
				return err
			}
			probe := kube.DataPath{Image: a.probeImage(), Domain: a.Cluster.Spec.Network.DNSDomain, Wait: a.awaitPods, Tell: tellIn(ctx)}
			if err := client.ProbeDataPath(ctx, probe); err != nil {
				return err
			}
			return client.Note(ctx, kube.NoteDataPath, now.String())
		},
		// Every new Node has to be proved.
		After:   []string{"init", "join"},
		Explain: func(context.Context) ([]phase.Change, error) { return explainDataPath(), nil },
		Foresee: func(context.Context, []string) (phase.State, []phase.Change, error) {
			switch {
			case a.probeImage() == "":
				return phase.AlreadyDone, nil, nil
			case a.Cluster.Spec.Network.CNI.Plugin == inventory.CNINone: // whether the user's network will be there
				return phase.NotKnown, explainDataPath(), nil
			}
			return phase.ToChange, explainDataPath(), nil
		},
	}
}

// awaitsNetwork says that there is no data path yet because the pod network is
// the user's to set up, and tells what is left to do.
func (a *apply) awaitsNetwork(ctx context.Context, client *kube.Client) (bool, error) {
	if a.Cluster.Spec.Network.CNI.Plugin != inventory.CNINone {
		return false, nil
	}
	nodes, err := client.NodesWithoutNetwork(ctx)
	if len(nodes) == 0 || err != nil {
		return false, err
	}
	phase.Tell(ctx, fmt.Sprintf(`not ready for want of a pod network: %s
left to do, as spec.network.cni.plugin is none:
  1. install a pod network for %s: ha-install kubeconfig INVENTORY writes the kubeconfig for kubectl
  2. run the same apply again: it proves that pods on all nodes reach each other`, strings.Join(nodes, ", "), a.Cluster.Spec.Network.PodCIDR))
	return true, nil
}

func (a *apply) probeImage() string {
	if a.bundle == nil {
		return ""
	}
	image, _ := a.bundle.Probe()
	return image
}

// paths are what a proof of the data path is of.
type paths struct {
	network string   // a digest of all that the pod network is made from
	nodes   []string // UIDs of Nodes, each of which reaches all others
}

// String is the note of a proof.
func (p paths) String() string { return p.network + " " + strings.Join(p.nodes, ",") }

// within says that a noted proof holds for these paths, too: Nodes that have left since
// change nothing for those that stay.
func (p paths) within(noted string) bool {
	network, nodes, _ := strings.Cut(noted, " ")
	proved := strings.Split(nodes, ",")
	return network == p.network && !slices.ContainsFunc(p.nodes, func(uid string) bool { return !slices.Contains(proved, uid) })
}

// pathsNow are those that the cluster has now.
func (a *apply) pathsNow(ctx context.Context, client *kube.Client) (paths, error) {
	nodes, err := client.NodeUIDs(ctx)
	if err != nil {
		return paths{}, err
	}
	manifests, err := a.networkManifests()
	if err != nil {
		return paths{}, err
	}
	network := a.Cluster.Spec.Network
	// A map prints in the order of its keys.
	text := fmt.Sprint(network.PodCIDR, network.ServiceCIDR, network.CNI.Plugin)
	for _, m := range manifests {
		text += fmt.Sprint(m.Object)
	}
	digest := sha256.Sum256([]byte(text))
	return paths{network: hex.EncodeToString(digest[:]), nodes: nodes}, nil
}
