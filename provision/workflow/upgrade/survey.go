package upgrade

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/defaults"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/check/safeguard"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubeletflags"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/masterfiles"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/software/release"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/rejoin"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// begin reads what runs on each node and decides the order of the masters.
func (u *clusterUpgrade) begin(ctx context.Context) error {
	if err := u.read(ctx); err != nil {
		return err
	}
	return u.decide(ctx)
}

// read finds what runs on each node, and refuses a cluster that cannot take this step to any version.
func (u *clusterUpgrade) read(ctx context.Context) (err error) {
	if err := u.SurveyForPreview(ctx); err != nil {
		return err
	}
	if u.Admission().Has(gatekeeper.Upgrade) { // apply joins no worker before the upgrade has ended
		rejoin.GoOnWithoutBare(u.Kit, u.Cluster.Workers())
	}
	if err := cmp.Or(controlplane.RequireSpareMaster(u.Session, "an upgrade"), checkUpgradable(u.Remaining(u.Cluster.Nodes()), u.Facts)); err != nil {
		return err
	}
	if err := controlplane.AwaitOnlyMaster(ctx, u.Session); err != nil {
		return err
	}
	if err := safeguard.BeforeUpgrade(ctx, u.Session); err != nil {
		return err
	}
	if u.givesDefaults {
		if u.newDefaults, err = defaults.Give(ctx, u.Session); err != nil {
			return err
		}
	}
	if u.nodes, err = u.inspectNodes(ctx); err != nil {
		return err
	}
	return u.progress().allows(u.Step, u.Cluster.Spec.Kubernetes.Version)
}

func (u *clusterUpgrade) decide(ctx context.Context) (err error) {
	if err := u.checkVersionSkew(); err != nil {
		return err
	}
	if u.Step != Reversible && u.Step != Back {
		if err := u.drainForOwnPolicies(ctx); err != nil {
			return err
		}
	}
	if len(u.onward) > 0 {
		if err := u.WithAPI(u.readProxyVersion)(ctx); err != nil {
			return err
		}
	}
	if u.work, err = u.workAhead(ctx); err != nil {
		return err
	}
	if u.Step == Reversible || u.Step == Back {
		return u.planRestarts(ctx)
	}
	if u.targetID, err = u.computeTargetID(ctx); err != nil {
		return err
	}
	leader := ""
	if m := u.Etcd.Probe(ctx, etcd.Options{ReadOnly: true}); m.State.HasQuorum() {
		for _, member := range m.Members {
			if member.Leader {
				leader = member.Host
			}
		}
	}
	u.order = upgradeOrder(u.Cluster, u.nodes, leader)
	if err := u.planEtcd(ctx, leader); err != nil {
		return err
	}
	balancers, err := balancer.VIPHolderLast(ctx, u.Session, u.Remaining(u.Cluster.Balancers()))
	u.balancers = inventory.DedicatedBalancers(balancers)
	return err
}

// checkUpgradable rejects an inventory with nodes that have not joined.
func checkUpgradable(nodes []inventory.Host, facts map[string]node.HostFacts) error {
	bare := slices.DeleteFunc(slices.Clone(nodes), func(h inventory.Host) bool {
		return facts[h.Name].Node && (h.Role != inventory.RoleControlPlane || facts[h.Name].Marker.Established)
	})
	return rejoin.RefuseBare(bare, "an upgrade does not create a cluster or join hosts",
		"ha-install apply INVENTORY with the version that the cluster has now, then ha-install upgrade INVENTORY")
}

// checkVersionSkew rejects a downgrade, a skipped minor version, and a kubelet too far behind.
func (u *clusterUpgrade) checkVersionSkew() error {
	if u.rollout != nil {
		return nil
	}
	to, err := release.Parse(u.Cluster.Spec.Kubernetes.Version)
	if err != nil {
		return err
	}
	var apis []release.Version
	kubelets := map[string]release.Version{}
	for _, ih := range u.Remaining(u.Cluster.Nodes()) {
		seen := u.nodes[ih.Name]
		is, err := release.Parse(seen.kubelet)
		if err != nil {
			return failure.OnHost(ih.Name, err)
		}
		// A new kubelet beside old manifests marks an interrupted master. That kubelet talks to
		// its own API server, which is upgraded next.
		if seen.manifests == nil || is != to {
			kubelets[ih.Name] = is
		}
		for component, tag := range seen.manifests {
			if component == "etcd" {
				continue
			}
			v, err := release.Parse(tag)
			if err != nil {
				return failure.OnHost(ih.Name, err)
			}
			apis = append(apis, v)
		}
	}
	return refuse(release.Skew(apis, kubelets, to))
}

// refuse joins one *ConflictError per problem.
func refuse(problems []release.Problem) error {
	var all []error
	for _, p := range problems {
		all = append(all, &failure.ConflictError{What: p.What, Why: p.Why, Run: p.Run})
	}
	return phase.Join(all...)
}

// inspectNodes reads the running versions from the masters' disks and the API.
func (u *clusterUpgrade) inspectNodes(ctx context.Context) (map[string]nodeUpgradeState, error) {
	nodes, err := session.FetchNodes(ctx, u.Session)
	if err != nil {
		return nil, err
	}
	registered := map[string]corev1.Node{}
	for _, n := range nodes {
		if registered[n.Name] = n; n.Annotations[cordon.Evicted] != "" {
			u.awaited = append(u.awaited, n.Name)
		}
	}
	u.untouched = findUntouched(nodes, u.Session)
	var mu sync.Mutex
	seen := map[string]nodeUpgradeState{}
	err = u.Each(ctx, u.Cluster.Nodes(), func(ctx context.Context, ih inventory.Host, h host.Host) (err error) {
		n, there := registered[ih.Name]
		if !there {
			return fmt.Errorf("it is not a Node of the cluster; ha-install apply INVENTORY joins it")
		}
		s := nodeUpgradeState{
			kubelet:     n.Status.NodeInfo.KubeletVersion,
			cordoned:    n.Annotations[kube.CordonedBy],
			interrupted: u.Facts[ih.Name].UpgradeInterrupted,
		}
		misconfigured, err := u.inspectKubelet(ctx, ih, h, &n, &s)
		if err != nil {
			return err
		}
		if ih.Role == inventory.RoleControlPlane {
			tags, err := state.ManifestTags(ctx, h)
			if err != nil {
				return err
			}
			if s.emulator, err = state.Emulator(ctx, h); err != nil {
				return err
			}
			if s.inEtcdStep, err = system.Exists(ctx, h, layout.EtcdStepFile); err != nil {
				return err
			}
			if s.masterFiles, err = masterfiles.Read(ctx, h); err != nil {
				return err
			}
			s.manifests, s.controlPlaneErr = tags, gate.ComponentsRunning(u.Session, ih).Run(ctx)
		}
		mu.Lock()
		defer mu.Unlock()
		if seen[ih.Name] = s; misconfigured {
			u.misconfigured = append(u.misconfigured, ih.Name)
		}
		return nil
	})
	return seen, err
}

// inspectKubelet compares a kubelet's settings with the inventory's, and returns isMisconfigured.
func (u *clusterUpgrade) inspectKubelet(ctx context.Context, ih inventory.Host, h host.Reader, n *corev1.Node, s *nodeUpgradeState) (bool, error) {
	flags, err := kubeletflags.Read(ctx, h, ih)
	if err != nil {
		return false, err
	}
	s.ownFields, s.ownPolicy = flags.Changes(), flags.HasOwnPolicy()
	if s.staleCheckpoints, err = u.invalidatesCheckpoints(ctx, h, s.interrupted || len(s.ownFields) > 0); err != nil {
		return false, err
	}
	return u.isMisconfigured(ctx, h, n, len(s.ownFields) > 0)
}

// upgradeOrder counts a master that an earlier run cordoned or changed as interrupted.
func upgradeOrder(c *inventory.Cluster, nodes map[string]nodeUpgradeState, leader string) []inventory.Host {
	return controlplane.Order(c.ControlPlanes(), func(ih inventory.Host) controlplane.Standing {
		return controlplane.Standing{Interrupted: nodes[ih.Name].inProgress(c.Spec.Kubernetes.Version), Leads: ih.Name == leader}
	})
}

// computeTargetID names the upgrade's target: the version, plus a hash of the settings if the
// version is unchanged.
func (u *clusterUpgrade) computeTargetID(ctx context.Context) (string, error) {
	to := u.Cluster.Spec.Kubernetes.Version
	running, _, err := u.clusterConfigs(ctx)
	if err != nil || running.version != to {
		return to, err
	}
	documents, err := u.Documents(ctx, u.Cluster.ControlPlanes()[0], kubeadm.Init{EtcdExisting: true})
	if err != nil {
		return "", err
	}
	files, err := u.MasterFiles(ctx)
	if err != nil {
		return "", err
	}
	for _, f := range files {
		documents = slices.Concat(documents, f.Content)
	}
	sum := sha256.Sum256(documents)
	return fmt.Sprintf("%s-%x", to, sum[:4]), nil
}
