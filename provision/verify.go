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

// verify checks the finished cluster: voters, data, control plane components, leaders,
// backends and nodes. It changes nothing.
func (a *apply) verify() phase.Phase { return a.verifyBy(a.allVotes()) }

// verifyBy verifies the cluster with a custom check of etcd's members.
func (a *apply) verifyBy(votes phase.Check) phase.Phase {
	gate := []phase.Check{votes}
	for _, ih := range a.Cluster.ControlPlanes() {
		gate = append(gate, a.columnWell(ih))
	}
	gate = append(gate, a.leaders())
	if len(a.Cluster.Balancers()) > 0 { // first: connections hang if two hosts hold the VIP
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

// verifyWhole verifies the cluster and reports the Nodes that were left alone.
func (a *apply) verifyWhole() phase.Phase {
	p := a.verify()
	p.Gate = append(p.Gate, a.tellOthers())
	return p
}

// tellOthers reports Nodes that are not in the inventory. They may be managed elsewhere,
// but an operator who only deleted a host's entry expects it to be gone.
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
			phase.Tell(ctx, fmt.Sprintf("left alone, as the inventory does not have them: %s\n  to remove one from the cluster, put it back in the inventory, then run ha-install remove INVENTORY %s", strings.Join(others, ", "), others[0]))
		}
		return nil
	}}
}

// allVotes checks for one voter per master, no learner, one cluster ID and equal data hashes.
func (a *apply) allVotes() phase.Check {
	return a.quorumWith(etcd.Want{What: "verify", Voters: len(a.Cluster.ControlPlanes()), AllHealthy: true, Hash: true})
}

// leaders checks that each component has a leader on one of the masters.
func (a *apply) leaders() phase.Check { return a.led(kube.LeaseStale) }

// led checks for live leaders, since a dead one still holds its lease. Each must have
// renewed within the given time or, in case of clock skew, between two polls.
func (a *apply) led(within time.Duration) phase.Check {
	renewed := map[string]time.Time{} // renewal times at the first poll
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
				return fmt.Errorf("%s is led by %s, which matches no master's name or hostname", l.Component, l.Node)
			}
			first, looked := renewed[l.Component]
			if !looked {
				renewed[l.Component] = l.Renewed
			}
			if age := l.Age.Duration(); age > within && (!looked || l.Renewed.Equal(first)) {
				return fmt.Errorf("%s: last leader %s has not renewed for %s, by the clock of this machine", l.Component, l.Node, age.Round(time.Second))
			}
		}
		clear(renewed) // the next use starts afresh
		return nil
	}}
}

// podNetworks checks that flannel runs on every node, so that pods can start.
func (a *apply) podNetworks() phase.Check {
	return phase.Check{Name: "the pod network on every node", Run: func(ctx context.Context) error {
		client, err := a.anyAPI(ctx)
		if err != nil {
			return err
		}
		return client.FlannelRuns(ctx, namesOf(a.Cluster.Nodes())...)
	}}
}

// allBackends checks that every master reaches every master through the endpoint.
func (a *apply) allBackends() phase.Check {
	return phase.Check{Name: "all masters at the endpoint", Run: func(ctx context.Context) error {
		return a.onAll(ctx, a.Cluster.ControlPlanes(), func(ctx context.Context, ih inventory.Host, _ host.Host) error {
			return a.backends(ctx, ih)
		})
	}}
}

// dataPath runs a pod on every node and checks that each reaches all others by pod IP,
// Service and DNS name. It runs once per set of nodes and network. The result is
// recorded in the cluster, so a second apply changes nothing.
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
		// Every new Node must be checked.
		After:   []string{"init", "join"},
		Explain: func(context.Context) ([]phase.Change, error) { return explainDataPath(), nil },
		Foresee: func(context.Context, []string) (phase.State, []phase.Change, error) {
			switch {
			case a.probeImage() == "":
				return phase.AlreadyDone, nil, nil
			case a.Cluster.Spec.Network.CNI.Plugin == inventory.CNINone: // depends on whether the user has installed a network
				return phase.NotKnown, explainDataPath(), nil
			}
			return phase.ToChange, explainDataPath(), nil
		},
	}
}

// awaitsNetwork reports whether the user has yet to install the pod network, and prints
// the remaining steps.
func (a *apply) awaitsNetwork(ctx context.Context, client *kube.Client) (bool, error) {
	if a.Cluster.Spec.Network.CNI.Plugin != inventory.CNINone {
		return false, nil
	}
	nodes, err := client.NodesWithoutNetwork(ctx)
	if len(nodes) == 0 || err != nil {
		return false, err
	}
	phase.Tell(ctx, fmt.Sprintf(`not ready without a pod network: %s
left to do, as spec.network.cni.plugin is none:
  1. install a pod network for %s: ha-install kubeconfig INVENTORY writes the kubeconfig for kubectl
  2. run the same apply again: it checks that pods on all nodes reach each other`, strings.Join(nodes, ", "), a.Cluster.Spec.Network.PodCIDR))
	return true, nil
}

func (a *apply) probeImage() string {
	if a.bundle == nil {
		return ""
	}
	image, _ := a.bundle.Probe()
	return image
}

// paths describes what a data path check covers.
type paths struct {
	network string   // digest of the pod network's settings and manifests
	nodes   []string // UIDs of Nodes, each of which reaches all others
}

// String returns the form recorded in the cluster.
func (p paths) String() string { return p.network + " " + strings.Join(p.nodes, ",") }

// within reports whether a recorded check covers p. Nodes removed since then do not matter.
func (p paths) within(noted string) bool {
	network, nodes, _ := strings.Cut(noted, " ")
	proved := strings.Split(nodes, ",")
	return network == p.network && !slices.ContainsFunc(p.nodes, func(uid string) bool { return !slices.Contains(proved, uid) })
}

// pathsNow returns the cluster's current network digest and Nodes.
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
