package podnetwork

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/clusterdns"
	"github.com/ha-install/ha-install/provision/kube/unlisted"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
)

// VerifyDataPath runs a pod on every node and checks that each reaches all others by pod IP,
// Service and DNS name. It runs once per set of nodes and network. The result is
// recorded in the cluster, so a second apply changes nothing.
func VerifyDataPath(k *node.Kit) phase.Phase { return VerifyDataPathAndCleanUp(k, 0) }

// VerifyDataPathAndCleanUp is VerifyDataPath, and then waits up to cleanup until the pods are gone.
func VerifyDataPathAndCleanUp(k *node.Kit, cleanup time.Duration) phase.Phase {
	return phase.Phase{
		Name: "data-path",
		Done: session.FromAPI(k.Session, func(ctx context.Context, client *kube.Client) (bool, error) {
			if k.ProbeImage() == "" {
				phase.Tell(ctx, "the data path between pods was not checked: no image with purpose \"probe\" is in the bundle")
				return true, nil
			}
			if waits, err := awaitsUserNetwork(ctx, k.Session, client); waits || err != nil {
				return waits, err
			}
			now, _, err := currentDataPathScope(ctx, k, client)
			if err != nil {
				return false, err
			}
			noted, err := client.Noted(ctx, kube.NoteDataPath)
			return now.coveredBy(noted), err
		}),
		Do: k.WithAPI(func(ctx context.Context, client *kube.Client) error {
			now, except, err := currentDataPathScope(ctx, k, client)
			if err != nil {
				return err
			}
			if err := clusterdns.RetryPending(ctx, client); err != nil { // the check needs names
				return err
			}
			wait := func(ctx context.Context, what string, check func(context.Context) error) error {
				return awaitPods(ctx, k.Session, what, check)
			}
			dataPath := kube.DataPath{
				Image: k.ProbeImage(), Domain: k.Cluster.Spec.Network.DNSDomain, Except: except, Cleanup: cleanup,
				Wait: wait, Tell: phase.Teller(ctx), DualStack: k.Cluster.Spec.Network.DualStack(),
			}
			if err := client.ProbeDataPath(ctx, dataPath); err != nil {
				return err
			}
			return client.Note(ctx, kube.NoteDataPath, now.String())
		}),
		// Every new Node must be checked.
		After:   []string{"init", "join"},
		Explain: phase.Explains(explainDataPath()...),
		Foresee: func(context.Context, []string) (phase.State, []phase.Change, error) {
			switch {
			case k.ProbeImage() == "":
				return phase.AlreadyDone, nil, nil
			case k.Cluster.Spec.Network.CNI.Plugin == inventory.CNINone: // depends on whether the user has installed a network
				return phase.NotKnown, explainDataPath(), nil
			}
			return phase.ToChange, explainDataPath(), nil
		},
	}
}

// awaitsUserNetwork reports whether the user has yet to install the pod network, and prints
// the remaining steps.
func awaitsUserNetwork(ctx context.Context, s *session.Session, client *kube.Client) (bool, error) {
	if s.Cluster.Spec.Network.CNI.Plugin != inventory.CNINone {
		return false, nil
	}
	nodes, err := client.NodesWithoutNetwork(ctx)
	if len(nodes) == 0 || err != nil {
		return false, err
	}
	phase.Tell(ctx, fmt.Sprintf(`not ready without a pod network: %s
left to do, as spec.network.cni.plugin is none:
  1. install a pod network for %s: ha-install kubeconfig INVENTORY writes the kubeconfig for kubectl
  2. run the same apply again: it checks that pods on all nodes reach each other`, strings.Join(nodes, ", "), s.Cluster.Spec.Network.PodCIDRs()))
	return true, nil
}

// dataPathScope describes what a data path check covers.
type dataPathScope struct {
	network string   // digest of the pod network's settings and manifests
	nodes   []string // UIDs of Nodes, each of which reaches all others
}

// String returns the form recorded in the cluster.
func (p dataPathScope) String() string { return p.network + " " + strings.Join(p.nodes, ",") }

// coveredBy reports whether a recorded check covers p. Nodes removed since then do not matter.
func (p dataPathScope) coveredBy(noted string) bool {
	network, nodes, _ := strings.Cut(noted, " ")
	proved := strings.Split(nodes, ",")
	return network == p.network && !slices.ContainsFunc(p.nodes, func(uid string) bool { return !slices.Contains(proved, uid) })
}

// currentDataPathScope returns the cluster's current network digest and Nodes, and the names of the
// Nodes that cannot take part.
func currentDataPathScope(ctx context.Context, k *node.Kit, client *kube.Client) (dataPathScope, []string, error) {
	list, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return dataPathScope{}, nil, err
	}
	// No pod starts on a dead Node that the inventory lacks, and no verb could revive it.
	dead := unlisted.Among(list.Items, k.Cluster).Where(func(n unlisted.Node) bool { return !n.Ready })
	except := slices.AppendSeq(dead.Names(), maps.Keys(k.LeftOut()))
	var nodes []string
	for _, n := range list.Items {
		if !slices.Contains(except, n.Name) {
			nodes = append(nodes, string(n.UID))
		}
	}
	slices.Sort(nodes)
	manifests, err := k.NetworkManifests()
	if err != nil {
		return dataPathScope{}, nil, err
	}
	network := k.Cluster.Spec.Network
	// A map prints in the order of its keys.
	text := fmt.Sprint(network.PodCIDRs(), network.ServiceCIDRs(), network.CNI.Plugin)
	for _, m := range manifests {
		text += fmt.Sprint(m.Object)
	}
	chart, err := k.NetworkChart(ctx)
	if err != nil {
		return dataPathScope{}, nil, err
	}
	if chart != nil {
		text += chart.Digest
	}
	digest := sha256.Sum256([]byte(text))
	return dataPathScope{network: hex.EncodeToString(digest[:]), nodes: nodes}, except, nil
}

func explainDataPath() []phase.Change {
	return []phase.Change{
		{
			Kind: phase.ChangeRun, Name: "a pod on every Node",
			Text: "each reaches all others by pod IP, Service and DNS; they are deleted afterwards",
		},
		{Kind: phase.ChangeObject, Name: "ConfigMap kube-system/ha-install", Text: "notes what was proved"},
	}
}
