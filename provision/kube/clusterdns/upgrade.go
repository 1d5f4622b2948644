package clusterdns

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/coredns/corefile-migration/migration"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/kube"
)

// Installed is the CoreDNS that kubeadm finds when it upgrades the addon.
type Installed struct{ Image, Corefile string }

// ReadInstalled returns a NotFound error when the cluster has no CoreDNS from kubeadm.
func ReadInstalled(ctx context.Context, c *kube.Client) (Installed, error) {
	addon, err := c.Addon(ctx, kube.CoreDNS)
	if err != nil {
		return Installed{}, err
	}
	config, err := c.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, kube.CoreDNS, metav1.GetOptions{})
	if err != nil {
		return Installed{}, err
	}
	return Installed{Image: addon.Image, Corefile: config.Data["Corefile"]}, nil
}

// Obstacle is a reason not to run kubeadm's addon phase.
type Obstacle struct{ What, Why, Run string }

// Obstacle predicts, with kubeadm's own library, whether its addon phase would
// fail or lose an edit. target is the tag of that kubeadm's CoreDNS, "" if unknown.
func (in Installed) Obstacle(target string) *Obstacle {
	reference, _, _ := strings.Cut(in.Image, "@")
	_, tag, _ := strings.Cut(path.Base(reference), ":")
	if err := migratable(strings.TrimPrefix(tag, "v"), strings.TrimPrefix(target, "v")); err != nil {
		return &Obstacle{
			What: "kubeadm cannot upgrade CoreDNS from " + tag,
			Why:  "it would fail after the control plane is upgraded: " + err.Error(),
			Run:  fmt.Sprintf("keep this image: set spec.kubeadm.clusterConfiguration.dns.imageTag: %s", tag),
		}
	}
	// The library's patterns of a default Corefile match any upstream server.
	if in.Corefile != "" && migration.Default("", in.Corefile) && !strings.Contains(in.Corefile, "/etc/resolv.conf") {
		return &Obstacle{
			What: "kubeadm would overwrite your Corefile",
			Why:  "it takes the file for an old default, and your upstream server would be lost",
			Run:  `add the option "policy random" to its forward block: kubectl -n kube-system edit configmap coredns`,
		}
	}
	return nil
}

func migratable(from, to string) error {
	switch {
	case from == "" || from == to:
		return nil
	case slices.Contains(migration.ValidVersions(), to):
		return migration.ValidUpMigration(from, to)
	case strings.Trim(from, "0123456789.") != "": // a newer library knows more releases, but no custom builds
		return fmt.Errorf("%s is not a release of CoreDNS", from)
	}
	return nil
}
