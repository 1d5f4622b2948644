package restore

import (
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/safeguard"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// targetsNewHosts reports whether a restore goes to bare hosts rather than to the existing
// masters. It decides from the state of all masters, or from the note of an interrupted
// run.
func targetsNewHosts(c *inventory.Cluster, seen map[string]state.Master) (bool, error) {
	if err := state.RejectAbandonedRestore(c, seen); err != nil {
		return false, err
	}
	var bare, masters []string
	for _, ih := range c.ControlPlanes() {
		m := seen[ih.Name]
		switch {
		case m.InNewHostsRestore():
			return true, nil
		case m.Unused(c.Metadata.Name):
			bare = append(bare, ih.Name)
		default:
			masters = append(masters, ih.Name)
		}
	}
	if len(bare) == 0 || len(masters) == 0 {
		return len(masters) == 0, nil
	}
	return false, &failure.ConflictError{
		What: fmt.Sprintf("%s is not a master of cluster %s, but %s is", strings.Join(bare, ", "), c.Metadata.Name, strings.Join(masters, ", ")),
		Why:  "a restore needs either only existing masters or only bare hosts: with a mix, it is unclear which data counts",
		Run: "to keep " + strings.Join(masters, ", ") + ": ha-install recover INVENTORY, which works without the others, then ha-install apply INVENTORY to join the bare masters; " +
			"to use only bare hosts: an inventory without " + strings.Join(masters, ", ") + ", which have to be off and stay off",
	}
}

// snapshotCluster describes the cluster stored in a snapshot.
type snapshotCluster struct {
	settings []byte            // kubeadm's ClusterConfiguration
	Nodes    map[string]string // their UIDs, by name
	kubelets []string          // the addresses of all Nodes
	prefix   string            // of its keys in etcd
	webhooks bool              // it has admission webhooks
}

// Where an API server stores objects, below its prefix.
const (
	nodesDir      = "/minions/"
	secretsDir    = "/secrets/"
	mutatingDir   = "/mutatingwebhookconfigurations/"
	validatingDir = "/validatingwebhookconfigurations/"
)

// ReadSnapshotCluster reads the snapshot file directly, without a running etcd.
func ReadSnapshotCluster(file string) (snapshotCluster, error) {
	return readSnapshotCluster(file, backup.DefaultPrefix, func(_, _ string, stored []byte) []byte { return stored })
}

// readSnapshotCluster looks under the expected prefix first. open decrypts a value.
func readSnapshotCluster(file, expected string, open func(resource, key string, stored []byte) []byte) (b snapshotCluster, err error) {
	b.Nodes = map[string]string{}
	if b.prefix, err = backup.StoragePrefix(file, expected); err != nil {
		return b, err
	}
	values, err := backup.Records(file, func(key string) bool {
		return slices.ContainsFunc([]string{nodesDir, mutatingDir, validatingDir}, func(dir string) bool { return strings.HasPrefix(key, b.prefix+dir) }) ||
			key == b.prefix+backup.KubeadmConfigKey
	})
	if err != nil {
		return b, err
	}
	for key, value := range values {
		switch {
		case strings.HasPrefix(key, b.prefix+nodesDir):
			value = open("nodes", key, value)
		case key == b.prefix+backup.KubeadmConfigKey:
			value = open("configmaps", key, value)
		default:
			b.webhooks = true
			continue
		}
		stored, _, err := scheme.Codecs.UniversalDeserializer().Decode(value, nil, nil)
		if err != nil {
			return b, fmt.Errorf("the backup's %s cannot be read: %w", key, err)
		}
		switch o := stored.(type) {
		case *corev1.Node:
			b.Nodes[o.Name] = string(o.UID)
			for _, a := range o.Status.Addresses {
				if a.Type == corev1.NodeInternalIP {
					b.kubelets = append(b.kubelets, a.Address)
				}
			}
		case *corev1.ConfigMap:
			b.settings = []byte(o.Data[layout.KubeadmConfigKey])
		}
	}
	slices.Sort(b.kubelets)
	return b, nil
}

// networkSettings lists the settings that must match the backup on any hosts. The endpoint may
// differ.
var networkSettings = node.ImmutableFields[1:]

// validateNewHostsRestore rejects a restore that could not finish on bare hosts, before any
// change. It joins one *ConflictError per problem. given is the inventory's CA set, or nil.
func validateNewHostsRestore(c *inventory.Cluster, m backup.Manifest, then snapshotCluster, own, given *pki.CASet) error {
	wanted, err := kubeadm.ClusterConfiguration(c, true)
	if err != nil {
		return err
	}
	var all []error
	refuse := func(what, why, run string) { all = append(all, &failure.ConflictError{What: what, Why: why, Run: run}) }
	if given != nil && given.Fingerprint() != own.Fingerprint() {
		refuse("the CA set in "+c.Spec.PKI.Directory+" does not match the backup", fmt.Sprintf("the backup has %.12s, spec.pki.directory has %.12s: the restored cluster trusts only the backup's CA", own.Fingerprint(), given.Fingerprint()),
			"remove spec.pki.directory from the inventory")
	}
	if len(then.settings) == 0 {
		refuse("the backup has no ConfigMap kube-system/"+layout.KubeadmConfigMap, "kubeadm did not create its cluster, or did not finish", "use another backup: ha-install backup list INVENTORY")
	} else if differ, err := node.DifferentSettings(then.settings, wanted, networkSettings); err != nil {
		all = append(all, err)
	} else if len(differ) > 0 {
		refuse("the inventory's networks differ from the backup's", strings.Join(differ, "\n     ")+"\n     the Services and Nodes in the backup have addresses in the old networks", "set these fields to what the cluster had")
	}
	if err := safeguard.BeforeRestore(c, then.settings); err != nil {
		all = append(all, err)
	}
	if m.KubernetesVersion != "" && !readsDataOf(c.Spec.Kubernetes.Version, m.KubernetesVersion) {
		refuse(fmt.Sprintf("the backup is from Kubernetes %s, but the inventory specifies %s", m.KubernetesVersion, c.Spec.Kubernetes.Version), whyUnreadable,
			"set spec.kubernetes.version and the bundle to "+m.KubernetesVersion+"; upgrade afterwards")
	}
	return phase.Join(all...)
}

// bundledEtcdutl returns the version of the bundle's etcdutl, or "" if unknown.
func bundledEtcdutl(b *bundle.Bundle) string {
	if b == nil {
		return ""
	}
	for _, item := range b.For(inventory.RoleControlPlane) {
		if item.Kind == bundle.KindBinary && path.Base(item.Dest) == "etcdutl" {
			return item.Version
		}
	}
	return ""
}

// oldMemberAddresses returns the addresses of the backup's members that are not in the
// inventory.
func oldMemberAddresses(c *inventory.Cluster, m backup.Manifest) []string {
	var all []string
	for _, member := range m.Members {
		if u, err := url.Parse(member.PeerURL); err == nil {
			all = append(all, u.Hostname())
		}
	}
	return addressesNotIn(c, all)
}

// addressesNotIn returns the addresses that are not in the inventory.
func addressesNotIn(c *inventory.Cluster, addresses []string) []string {
	now := map[string]bool{}
	for _, ih := range c.Spec.Hosts {
		now[ih.Address] = true
		for _, ip := range ih.IPs() {
			now[ip.String()] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(addresses), func(a string) bool { return now[a] })
}
