package apply

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/endpoint"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/check/safeguard"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubeletflags"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/step/decay"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/provision/step/repoint"
	"github.com/ha-install/ha-install/templates/kubeadm"
	"github.com/ha-install/ha-install/templates/timing"
)

// firstSampleLimit keeps a broken cluster from delaying preflight, which may say why it is broken.
const firstSampleLimit = 500 * time.Millisecond

// opening surveys the hosts and their Nodes, and samples etcd. Its leader must be stable for a second, which then
// passes during preflight.
type opening struct {
	*node.Kit
	sampling, connecting sync.WaitGroup
	enough               context.CancelFunc // nil unless it has warmed up
	staleCordons         []string
	bypassLeft           bool // of a webhook, by a repair that was killed
	urgent               repairs
	decayed              map[string]decay.Finding
	missing              unavailable
	settings             rollout
}

func newOpening(k *node.Kit, o Options, missing unavailable) *opening {
	return &opening{Kit: k, missing: missing, settings: rollout{Kit: k, options: o}}
}

// warmUp is for a slow link, where handshakes take longer than the survey that says whether they are needed.
func (o *opening) warmUp(ctx context.Context) {
	if !timing.LinkOf(ctx).Far() {
		return
	}
	ctx, o.enough = context.WithCancel(ctx)
	o.sampling.Go(func() { o.sample(ctx) })
	o.connecting.Go(func() { connectClients(ctx, o.Kit) })
	o.Defer(o.stop) // the gatekeeper may refuse
}

func (o *opening) stop() {
	o.enough()
	o.sampling.Wait()
	o.connecting.Wait()
}

func (o *opening) sample(ctx context.Context) {
	ctx, cancel := timing.WithTimeout(ctx, firstSampleLimit, timing.ReadTrips)
	defer cancel()
	o.Etcd.Probe(ctx, etcd.Options{ReadOnly: true})
}

func (o *opening) begin(ctx context.Context) error {
	if err := o.survey(ctx); err != nil || o.urgent.joins {
		return err
	}
	return o.settings.resume(ctx)
}

func (o *opening) survey(ctx context.Context) error {
	if o.enough != nil {
		defer forgetJoiners(o.Kit)
		defer o.stop()
	}
	err := o.FindStartingPoint(ctx)
	if err == nil && o.Established {
		if o.enough == nil {
			o.sampling.Go(func() { o.sample(ctx) })
		}
		o.sampling.Go(func() { o.bypassLeft = hasBypass(ctx, o.Kit) })
		findDecay := surveyDecay(ctx, o.Kit)
		findSettings := o.settings.survey(ctx)
		nodes, noteRepairs := surveyNodes(ctx, o.Kit)
		findSettings(nodes)
		noteRepairs()
		o.decayed = findDecay(nodes)
		o.staleCordons = staleCordons(o.Kit, nodes)
		o.sampling.Wait()
		o.urgent = findRepairs(ctx, o.Kit, nodes)
	}
	if err != nil && otherNetwork(o.Kit) { // that difference may explain the error
		return o.Admission().Limit.Refusal
	}
	return err
}

// forgetJoiners drops the clients of masters that are not in service. They may get other credentials.
func forgetJoiners(k *node.Kit) {
	_, bare := k.SplitByInService(k.Cluster.ControlPlanes())
	for _, ih := range bare {
		k.ForgetClients(ih.Name)
	}
}

// connectClients fills the session's caches. The steps that need them report the errors.
func connectClients(ctx context.Context, k *node.Kit) {
	_ = k.Each(phase.Reusing(ctx), k.Cluster.Spec.Hosts, func(ctx context.Context, ih inventory.Host, _ host.Host) error {
		var both sync.WaitGroup
		defer both.Wait()
		both.Go(func() { _, _ = k.Platform(ctx, ih.Name) })
		if ih.Role != inventory.RoleControlPlane {
			return nil
		}
		client, err := k.API(ctx, ih)
		if err != nil {
			return err
		}
		return client.Readyz(ctx)
	})
}

// checkExistingCluster checks an established cluster before any change. It must be healthy,
// its members must be on inventory hosts, and its immutable settings must match the inventory.
func checkExistingCluster(in install) phase.Phase {
	k, migration := in.Kit, in.hooks.Migration
	edits := reportEdits(k)
	if migration.AddsIPv6 || in.rollsOut { // what this run changes would look like an edit
		edits.Run = func(context.Context) error { return nil }
	}
	p := phase.Phase{Name: "agree", Gate: []phase.Check{
		gate.QuorumWhileJoining(k.Session, "before any change"),
		mastersStillMembers(k),
		edits,
		{Name: "the cluster's settings", Run: k.WithAPI(func(ctx context.Context, client *kube.Client) error {
			if err := refuseRenamedNodes(ctx, k, client); err != nil {
				return err
			}
			if !migration.PodNetwork {
				if err := podnetwork.RequireSameNetwork(ctx, k, client); err != nil {
					return err
				}
			}
			if migration.AddsIPv6 {
				return phase.Final(safeguard.BeforeApply(ctx, k.Session))
			}
			cm, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, layout.KubeadmConfigMap, metav1.GetOptions{})
			if err != nil {
				return err
			}
			running := []byte(cm.Data[layout.KubeadmConfigKey])
			wanted, err := kubeadm.ClusterConfiguration(withEndpointOf(cmp.Or(migration.FormerEndpoint, k.Cluster), running), true)
			if err != nil {
				return phase.Final(err)
			}
			if err := cmp.Or(podnetwork.RefuseWhileAddingIPv6(cm.Annotations), node.RequireImmutableSettings(running, wanted)); err != nil {
				return phase.Final(err)
			}
			return phase.Final(safeguard.BeforeApply(ctx, k.Session))
		})},
	}}
	if _, bare := k.SplitByInService(k.Cluster.Nodes()); len(bare) > 0 {
		p.Gate = append(p.Gate, gate.LeadersBeforeJoin(k.Session))
		if k.ExternalBalancer() {
			p.Gate = append(p.Gate, endpoint.ExternalBalancerWorks(k.Session))
		}
	}
	p.Gate = append(p.Gate, in.checks...)
	return p
}

// withEndpointOf returns the inventory with its former endpoint, if a ClusterConfiguration still has that.
func withEndpointOf(c *inventory.Cluster, running []byte) *inventory.Cluster {
	if former := c.Former(); former != nil && repoint.EndpointIn(running) == former.Spec.Endpoint.Address() {
		return former
	}
	return c
}

// mastersStillMembers rejects a master that was removed while powered off and came back
// uncleaned. Its static pods would wait for an etcd that is no longer a member.
func mastersStillMembers(k *node.Kit) phase.Check {
	return phase.Check{Name: "etcd's member list", Run: func(ctx context.Context) error {
		v, err := k.AwaitVerdict(ctx, quorum.Want{What: "etcd's member list", Learners: quorum.AnyLearners}, etcd.PreGateBudget)
		if err != nil {
			return err
		}
		for _, ih := range k.Cluster.ControlPlanes() {
			if m, listed := v.Find(0, layout.PeerURL(ih)); k.Facts[ih.Name].Marker.Established && (!listed || m.Role == quorum.NoRole) {
				return phase.Final(&failure.ConflictError{
					What: ih.Name + " was part of the cluster, but is no longer an etcd member",
					Why:  "it was never cleaned: it was off during its removal, or the removal was interrupted",
					Run: "ha-install remove INVENTORY " + ih.Name + " --keep-secrets, which cleans it and moves its data aside; " +
						"then the same command again, which joins it",
				})
			}
		}
		return nil
	}}
}

// refuseRenamedNodes rejects a running node that has a new name in the inventory. apply would
// mistake such a worker for a failed join, and reset it undrained.
func refuseRenamedNodes(ctx context.Context, k *node.Kit, client *kube.Client) error {
	nodes, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	running, _ := k.SplitByInService(k.Cluster.Nodes())
	for _, ih := range running {
		if slices.ContainsFunc(nodes.Items, func(n corev1.Node) bool { return n.Name == ih.Name }) {
			continue
		}
		address := corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: kubeletflags.NodeAddress(ih).String()}
		for _, n := range nodes.Items {
			// A restore may bring back the dead Node of an earlier host with this address.
			if (ih.HasHostname(n.Name) || kube.NodeState(&n) == "Ready") && slices.Contains(n.Status.Addresses, address) {
				return phase.Final(&failure.ConflictError{
					What: fmt.Sprintf("%s is in the cluster as %s", ih.Name, n.Name),
					Why:  "Kubernetes cannot rename a Node",
					Run: fmt.Sprintf("write name: %s again; to rename it, then run ha-install remove INVENTORY %[1]s, change the name, and apply",
						n.Name),
				})
			}
		}
	}
	return nil
}
