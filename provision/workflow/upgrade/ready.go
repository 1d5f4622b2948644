package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/check/safeguard"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/clusterdns"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/release"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/templates/kubeadm"
	"github.com/ha-install/ha-install/templates/timing"
)

// ready checks, before any change, that the cluster can be upgraded. Only a master whose
// upgrade was interrupted may be down.
func (u *clusterUpgrade) ready() phase.Phase {
	checks := []phase.Check{
		u.immutableSettingsMatch(),
		u.sameOverlay(),
		balancer.PreparedForFailover(u.Session),
		u.balancersRun(),
		u.newDefaults.Report(),
		u.configAgrees(),
		u.componentsAgree(),
		u.mastersAgree(),
		safeguard.HaveForeignFiles(u.Session, u.Cluster.ControlPlanes()),
	}
	if u.rollout != nil {
		checks = append(checks, u.rollout.editsStay())
	} else {
		checks = append(checks, u.dnsUpgradable(), u.noRemovedAPIsInUse())
	}
	if u.rollout != nil && !u.rollout.hasSpareMaster() { // no master restarts
		return phase.Phase{Name: "ready", Gate: checks, GateTimeout: timing.RestartTimeout}
	}
	if u.nodes[u.order[0].Name].partlyUpgraded(u.Cluster.Spec.Kubernetes.Version) {
		checks = append(checks, gate.OtherMastersHealthy(u.Session, u.order[0]))
	} else {
		checks = append(checks,
			gate.QuorumWith(u.Session, quorum.Want{What: "before any change", Voters: len(u.order), AllHealthy: true, Hash: true, HashUpTo: etcd.LiveHashLimit}),
			gate.OtherMastersHealthy(u.Session, u.order[0]),
			gate.ComponentsRunning(u.Session, u.order[0]),
			gate.LeadersElected(u.Session),
		)
	}
	return phase.Phase{Name: "ready", Gate: checks, GateTimeout: timing.RestartTimeout}
}

func (u *clusterUpgrade) sameOverlay() phase.Check {
	return phase.Check{Name: "the pod network's settings", Run: u.WithAPI(func(ctx context.Context, client *kube.Client) error {
		return podnetwork.RequireSameNetwork(ctx, u.Kit, client)
	})}
}

// noRemovedAPIsInUse rejects a version that removes APIs that clients still use. Each API
// server counts only its own requests since it started, so the first of several steps asks for all.
func (u *clusterUpgrade) noRemovedAPIsInUse() phase.Check {
	return phase.Check{Name: "clients to use no removed API", Run: func(ctx context.Context) error {
		to, err := release.Parse(u.last().Cluster.Spec.Kubernetes.Version)
		if err != nil {
			return phase.Final(err)
		}
		gone, later := map[string]bool{}, map[string]bool{}
		for _, ih := range u.Cluster.ControlPlanes() {
			if u.nodes[ih.Name].controlPlaneErr != nil {
				continue
			}
			client, err := u.API(ctx, ih)
			if err != nil {
				return err
			}
			used, err := client.DeprecatedUse(ctx)
			if err != nil {
				return err
			}
			for _, d := range used {
				if d.Gone(to.Major, to.Minor) {
					gone[d.String()] = true
				} else {
					later[d.String()] = true
				}
			}
		}
		if len(later) > 0 {
			phase.Tell(ctx, "deprecated, but still served in "+to.String()+": clients ask for "+strings.Join(slices.Sorted(maps.Keys(later)), ", "))
		}
		if len(gone) == 0 || u.AcceptRemoved {
			return nil
		}
		return phase.Final(&failure.ConflictError{
			What: fmt.Sprintf("%s does not serve APIs that clients have used since the API servers started: %s",
				to, strings.Join(slices.Sorted(maps.Keys(gone)), ", ")),
			Why: "those clients would fail as soon as the first master is upgraded; the audit log identifies them (annotation k8s.io/deprecated)",
			Run: "update the clients; or ha-install upgrade --accept-removed-apis INVENTORY if they do not matter",
		})
	}}
}

// immutableSettingsMatch rejects changes to settings that a running cluster cannot change.
func (u *clusterUpgrade) immutableSettingsMatch() phase.Check {
	return phase.Check{Name: "the cluster's settings", Run: func(ctx context.Context) error {
		running, _, err := u.clusterConfigs(ctx)
		if err != nil {
			return err
		}
		wanted, err := kubeadm.ClusterConfiguration(u.Cluster, true)
		if err != nil {
			return phase.Final(err)
		}
		return phase.Final(cmp.Or(podnetwork.RefuseWhileAddingIPv6(running.annotations), node.RequireImmutableSettings([]byte(running.document), wanted)))
	}}
}

// configAgrees refuses to overwrite manual edits of kubeadm-config without consent.
// Settings added or changed in the inventory are only reported.
func (u *clusterUpgrade) configAgrees() phase.Check {
	return phase.Check{Name: "kubeadm-config to agree with the inventory", Run: func(ctx context.Context) error {
		running, wanted, err := u.clusterConfigs(ctx)
		if err != nil {
			return err
		}
		d := inventoryDiff(running.comparable, wanted)
		edited := false
		if diffRemovesLines(d) && !u.AcceptConfig {
			ours, err := u.writtenByUs(ctx, func(documents []byte) (bool, error) {
				return kubeadm.MatchesDocuments(documents, []byte(running.document))
			})
			if err != nil {
				return err
			}
			edited = !ours
		}
		switch {
		case d == "":
		case edited:
			return phase.Final(&failure.ConflictError{
				What: "kubeadm-config in the cluster has settings that the inventory lacks",
				Why:  "this run would remove them:\n" + d,
				Run:  "copy the settings to keep into spec.kubeadm.clusterConfiguration; or " + u.consentCommand() + " to overwrite them",
			})
		case !u.Planning(): // a plan shows it in its step
			phase.Tell(ctx, "kubeadm-config will be updated from the inventory:\n"+d)
		}
		return nil
	}}
}

// componentsAgree refuses to overwrite manual edits of the kubelet and kube-proxy
// ConfigMaps without consent. It checks only those that this run will write.
func (u *clusterUpgrade) componentsAgree() phase.Check {
	configs := []struct {
		node.ComponentConfig
		written func(context.Context) (bool, error)
	}{
		{node.KubeletConfigMap, u.uploadConfig().Done},
		{node.KubeProxyConfigMap, u.last().addon(kube.KubeProxy).Done},
	}
	return phase.Check{Name: "settings of kubelets and kube-proxy to agree with the inventory", Run: u.WithAPI(func(ctx context.Context, client *kube.Client) error {
		var edits []string
		for _, m := range configs {
			written, err := m.written(ctx)
			if err != nil {
				return err
			}
			if written {
				continue
			}
			found, err := u.manualEdits(ctx, client, m.ComponentConfig)
			if err != nil {
				return err
			}
			for _, edit := range found {
				edits = append(edits, m.ConfigMap+": "+edit)
			}
		}
		switch {
		case len(edits) == 0:
			return nil
		case u.AcceptConfig:
			phase.Tell(ctx, "settings in the cluster's ConfigMaps will be updated from the inventory:\n"+strings.Join(edits, "\n"))
			return nil
		}
		return phase.Final(&failure.ConflictError{
			What: "ConfigMaps in the cluster have settings that the inventory lacks",
			Why:  "this run would revert them:\n     " + strings.Join(edits, "\n     "),
			Run: "copy the settings to keep into spec.kubeadm.kubeletConfiguration or kubeProxyConfiguration; or " +
				u.consentCommand() + " to overwrite them",
		})
	})}
}

// manualEdits returns the settings in a ConfigMap that neither the inventory nor an earlier
// run put there.
func (u *clusterUpgrade) manualEdits(ctx context.Context, client *kube.Client, m node.ComponentConfig) ([]string, error) {
	cm, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, m.ConfigMap, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	running := []byte(cm.Data[m.Key])
	edits, err := kubeadm.Edits(u.Cluster, m.Group, running)
	if err != nil {
		return nil, phase.Final(err)
	}
	if len(edits) == 0 {
		return nil, nil
	}
	ours, err := u.writtenByUs(ctx, func(documents []byte) (bool, error) {
		since, err := kubeadm.EditsSince(documents, m.Group, running)
		return len(since) == 0, err
	})
	if err != nil || ours {
		return nil, err
	}
	return edits, nil
}

// diffRemovesLines reports whether a unified diff removes any line.
func diffRemovesLines(diff string) bool {
	return slices.ContainsFunc(strings.Split(diff, "\n"), func(line string) bool {
		return strings.HasPrefix(line, "-") && !strings.HasPrefix(line, "---")
	})
}

// dnsUpgradable fails early if kubeadm could not upgrade CoreDNS or would discard a user's edit.
func (u *clusterUpgrade) dnsUpgradable() phase.Check {
	return phase.Check{Name: "CoreDNS to be upgradable", Run: func(ctx context.Context) error {
		if done, err := u.last().addon(kube.CoreDNS).Done(ctx); done || err != nil {
			return err
		}
		installed, err := session.FromAPI(u.Session, clusterdns.ReadInstalled)(ctx)
		if apierrors.IsNotFound(err) {
			return nil
		}
		if err != nil {
			return err
		}
		if o := installed.Obstacle(u.last().ImageTag(kube.CoreDNS)); o != nil {
			return phase.Final(&failure.ConflictError{What: o.What, Why: o.Why, Run: o.Run})
		}
		return nil
	}}
}

// balancersRun refuses before any change, because no master can be drained without them.
func (u *clusterUpgrade) balancersRun() phase.Check {
	return phase.Check{Name: "the balancers", Run: func(ctx context.Context) error {
		stopped, err := u.Where(ctx, u.Remaining(u.Cluster.Balancers()), func(ctx context.Context, _ inventory.Host, h host.Host) (bool, error) {
			runs, err := system.UnitActive(ctx, h, "haproxy")
			return !runs, err
		})
		missed := u.Admission().MissedVIP
		if err != nil || len(stopped)+len(missed) == 0 {
			return err
		}
		run := "set spec.kubernetes.version to " + u.nodes[u.order[0].Name].kubelet + ", and run ha-install apply INVENTORY; then upgrade again"
		switch resumes := u.Admission().Has(gatekeeper.Upgrade); {
		case resumes && len(stopped) > 0:
			run = "there as root: systemctl start haproxy keepalived; then the same command again"
		case resumes:
			run = "ha-install apply INVENTORY, which repairs that; then the same command again"
		}
		if len(stopped) == 0 {
			return phase.Final(&failure.ConflictError{
				What: "the keepalived of " + strings.Join(missed, ", ") + " lacks the VIP " + u.Cluster.Spec.LoadBalancer.VIP,
				Why:  "the API would be cut off while another balancer restarts", Run: run,
			})
		}
		return phase.Final(&failure.ConflictError{What: "HAProxy does not run on " + strings.Join(stopped, ", "), Why: "each master leaves every balancer for its restart", Run: run})
	}}
}
