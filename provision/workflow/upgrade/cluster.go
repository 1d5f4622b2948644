package upgrade

import (
	"cmp"
	"context"
	"embed"
	"errors"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

//go:embed *.sh
var scripts embed.FS

var uploadConfigScript = shell.Script(scripts, "upgrade/upload_config.sh", shell.Values{
	"KEEP":                controlplane.SaveDocumentsFunction,
	"APPLIED_CONFIG_FILE": appliedConfigFile,
})

var addonScript = shell.Script(scripts, "upgrade/addon.sh", shell.Values{
	"KEEP":               controlplane.SaveDocumentsFunction,
	"APPLIED_CONFIG_DIR": appliedConfigDir,
})

const (
	stepConfig = "cluster-config"
	stepAddon  = "cluster-addon"
)

// uploadConfig writes the new version to the cluster's ConfigMaps. Joining hosts read them, so
// it runs only after all masters are upgraded.
func (u *clusterUpgrade) uploadConfig() phase.Phase {
	return phase.Phase{
		Name: "kubeadm-config",
		Done: func(ctx context.Context) (bool, error) {
			running, wanted, err := u.clusterConfigs(ctx)
			if err != nil {
				return false, err
			}
			if running.version != u.Cluster.Spec.Kubernetes.Version || running.comparable != wanted {
				return false, nil
			}
			pending, err := u.pendingFields(ctx, node.KubeletConfigMap)
			return len(pending) == 0, err
		},
		Do: func(ctx context.Context) error {
			if err := u.keepKubeletConfig(ctx); err != nil {
				return err
			}
			return u.runOnFirstMaster(ctx, stepConfig, uploadConfigScript)
		},
		Explain: func(ctx context.Context) ([]phase.Change, error) {
			running, wanted, err := u.clusterConfigs(ctx)
			if err != nil {
				return nil, err
			}
			c := phase.Change{Kind: phase.ChangeObject, Name: "ConfigMaps kube-system/kubeadm-config and kubelet-config",
				Text: "kubernetesVersion: " + versionChange(running.version, u.Cluster.Spec.Kubernetes.Version)}
			if running.comparable != wanted {
				c.Diff = inventoryDiff(running.comparable, wanted)
			}
			pending, err := u.pendingFields(ctx, node.KubeletConfigMap)
			if len(pending) > 0 {
				c.Text += "; for kubelets: " + strings.Join(pending, "; ")
			}
			return []phase.Change{c}, err
		},
	}
}

// addon upgrades one of kubeadm's addons, after all API servers. It assumes that a
// missing addon was removed on purpose.
func (u *clusterUpgrade) addon(name string) phase.Phase {
	return phase.Phase{
		Name:        name,
		Done:        session.FromAPI(u.Session, func(ctx context.Context, c *kube.Client) (bool, error) { return u.addonUpToDate(ctx, c, name) }),
		Do:          u.WithAPI(func(ctx context.Context, client *kube.Client) error { return u.upgradeAddon(ctx, client, name) }),
		Gate:        []phase.Check{u.addonRolledOut(name)},
		GateTimeout: gate.RolloutTimeout(u.Session),
		Explain:     phase.Explains(phase.Change{Kind: phase.ChangeObject, Name: name, Text: "of kubeadm " + u.Cluster.Spec.Kubernetes.Version}),
	}
}

func (u *clusterUpgrade) addonUpToDate(ctx context.Context, client *kube.Client, name string) (bool, error) {
	if u.rollout != nil && (name != kube.KubeProxy || u.rollout.keepsProxy()) {
		return true, nil
	}
	is, err := client.Addon(ctx, name)
	if apierrors.IsNotFound(err) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	if name == kube.KubeProxy {
		if pending, err := u.pendingFields(ctx, node.KubeProxyConfigMap); len(pending) > 0 || err != nil {
			return false, err
		}
		if stale, err := client.StaleProxies(ctx); stale || err != nil {
			return false, err
		}
	}
	if u.rollout != nil {
		return true, nil
	}
	tag, err := u.addonTag(name)
	if err != nil || tag != "" {
		return strings.HasSuffix(is.Image, ":"+tag), err
	}
	running, _, err := u.clusterConfigs(ctx) // kubeadm-config is written after the addons
	return running.version == u.Cluster.Spec.Kubernetes.Version, err
}

func (u *clusterUpgrade) upgradeAddon(ctx context.Context, client *kube.Client, name string) error {
	was, err := client.Addon(ctx, name)
	if err != nil {
		return err
	}
	if err := u.runOnFirstMaster(ctx, stepAddon, addonScript, name); err != nil || name != kube.KubeProxy {
		return err
	}
	is, err := client.Addon(ctx, name)
	if err != nil || is.Generation != was.Generation {
		return err
	}
	return client.RestartDaemons(ctx, metav1.NamespaceSystem, name) // a ConfigMap change alone does not roll the DaemonSet
}

func (u *clusterUpgrade) addonRolledOut(name string) phase.Check {
	if name == kube.KubeProxy {
		return gate.RolledOut(u.Session, metav1.NamespaceSystem, name, u.workersToRepair()...)
	}
	return phase.Check{Name: name + " to roll out", Run: u.WithAPI(func(ctx context.Context, client *kube.Client) error {
		is, err := client.Addon(ctx, name)
		switch {
		case apierrors.IsNotFound(err):
			return nil
		case err == nil && is.Waiting != "":
			return errors.New(is.Waiting)
		}
		return err
	})}
}

// addonTag returns an addon's image tag for the target version. CoreDNS has its own
// versions, so its tag is "" unless the inventory or the bundle names one.
func (u *clusterUpgrade) addonTag(name string) (string, error) {
	if name == kube.KubeProxy {
		return u.Cluster.Spec.Kubernetes.Version, nil
	}
	document, err := kubeadm.ClusterConfiguration(u.Cluster, true)
	if err != nil {
		return "", err
	}
	var wanted map[string]any
	err = yaml.Unmarshal(document, &wanted)
	return cmp.Or(node.SettingAt(wanted, "dns.imageTag"), u.ImageTag(name)), err
}

// runOnFirstMaster runs a kubeadm script on the first master.
func (u *clusterUpgrade) runOnFirstMaster(ctx context.Context, step, script string, args ...string) error {
	return controlplane.RunKubeadmStep(ctx, u.Kit, u.Cluster.ControlPlanes()[0], step, script, kubeadm.Init{EtcdExisting: true}, args...)
}
