package provision

import (
	"cmp"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/bundle"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/pki"
	"github.com/ha-install/ha-install/provision/release"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// onto reports whether a restore goes to bare hosts rather than to the existing masters.
// It decides from the state of all masters, or from the note of an interrupted run.
func onto(c *inventory.Cluster, seen map[string]masterSeen) (bool, error) {
	if err := givenUp(c, seen); err != nil {
		return false, err
	}
	var bare, masters []string
	for _, ih := range c.ControlPlanes() {
		m := seen[ih.Name]
		switch {
		case m.rehouses():
			return true, nil
		case m.unused(c.Metadata.Name):
			bare = append(bare, ih.Name)
		default:
			masters = append(masters, ih.Name)
		}
	}
	if len(bare) == 0 || len(masters) == 0 {
		return len(masters) == 0, nil
	}
	return false, &ConflictError{
		What: fmt.Sprintf("%s is not a master of cluster %s, but %s is", strings.Join(bare, ", "), c.Metadata.Name, strings.Join(masters, ", ")),
		Why:  "a restore needs either only existing masters or only bare hosts: with a mix, it is unclear which data counts",
		Run: "to keep " + strings.Join(masters, ", ") + ": ha-install recover INVENTORY, which works without the others, then ha-install apply INVENTORY to join the bare masters; " +
			"to use only bare hosts: an inventory without " + strings.Join(masters, ", ") + ", which have to be off and stay off",
	}
}

// rehouses reports whether a master has an unfinished restore to new hosts.
func (m masterSeen) rehouses() bool { return m.note != nil && m.note.Onto && !m.note.Done }

// outlives reports whether m shows that the restore on other was abandoned: m belongs to a
// cluster created separately, or has the note of a later attempt.
func (m masterSeen) outlives(other masterSeen) bool {
	switch {
	case m.note != nil && m.note.Token == other.note.Token:
		return false
	case m.rehouses():
		return m.note.Began.After(other.note.Began)
	}
	return m.marker.Established || m.note != nil && m.note.Done
}

// givenUp refuses an inventory that mixes masters of an abandoned restore to new hosts
// with masters of the cluster that superseded it. Resuming would overwrite the notes of a
// cluster that may be in use. It reads only the markers and notes in seen.
func givenUp(c *inventory.Cluster, seen map[string]masterSeen) error {
	var left, by []string
	var first *restoreNote
	for _, ih := range c.ControlPlanes() {
		for _, other := range c.ControlPlanes() {
			if seen[ih.Name].rehouses() && seen[other.Name].outlives(seen[ih.Name]) {
				left, by = append(left, ih.Name), append(by, other.Name)
				first = cmp.Or(first, seen[ih.Name].note)
			}
		}
	}
	if len(left) == 0 {
		return nil
	}
	left, by = slices.Compact(left), slices.Compact(slices.Sorted(slices.Values(by)))
	on := strings.Join(left, ", ")
	return &ConflictError{
		What: "a restore was started on " + on + " and abandoned: its data does not belong to the cluster of " + strings.Join(by, ", "),
		Why:  fmt.Sprintf("%s started it at %s from %s, according to %s there. Resuming it would undo that cluster", first.By, first.Began.UTC().Format(time.DateTime+"Z"), first.From, restoreFile),
		Run: "remove " + on + " from the inventory, then the same command again. To use it as a master later: reinstall it, or run ha-install reset OTHER_INVENTORY with a file that lists " + on +
			" alone and sets loadBalancer.mode to masters (reset moves data and keys aside); then add it back and run ha-install apply INVENTORY",
	}
}

// unused reports whether a host has no cluster state. An ownership marker with only this
// cluster's name does not count.
func (m masterSeen) unused(cluster string) bool {
	return (m.marker.Cluster == "" || m.marker.Cluster == cluster) && m.marker.CASHA256 == "" && m.bare()
}

// backedUp describes the cluster stored in a snapshot.
type backedUp struct {
	settings []byte            // kubeadm's ClusterConfiguration
	nodes    map[string]string // their UIDs, by name
	kubelets []string          // the addresses of all Nodes
}

const (
	registryNodes  = "/registry/minions/"
	registryConfig = "/registry/configmaps/kube-system/" + configMap
)

// readBackedUp reads the snapshot file directly, without a running etcd.
func readBackedUp(file string) (backedUp, error) {
	b := backedUp{nodes: map[string]string{}}
	values, err := backup.Records(file, func(key string) bool { return key == registryConfig || strings.HasPrefix(key, registryNodes) })
	if err != nil {
		return b, err
	}
	for key, value := range values {
		stored, _, err := scheme.Codecs.UniversalDeserializer().Decode(value, nil, nil)
		if err != nil {
			return b, fmt.Errorf("the backup's %s cannot be read: %w", key, err)
		}
		switch o := stored.(type) {
		case *corev1.Node:
			b.nodes[o.Name] = string(o.UID)
			for _, a := range o.Status.Addresses {
				if a.Type == corev1.NodeInternalIP {
					b.kubelets = append(b.kubelets, a.Address)
				}
			}
		case *corev1.ConfigMap:
			b.settings = []byte(o.Data[configMapKey])
		}
	}
	slices.Sort(b.kubelets)
	return b, nil
}

// networks lists the settings that must match the backup on any hosts. The endpoint may
// differ.
var networks = fixed[1:]

// rehousable rejects a restore that could not finish on bare hosts, before any change. It
// joins one *ConflictError per problem. given is the inventory's CA set, or nil.
func rehousable(c *inventory.Cluster, m backup.Manifest, then backedUp, own, given *pki.CASet) error {
	wanted, err := kubeadm.ClusterConfiguration(c, true)
	if err != nil {
		return err
	}
	var all []error
	refuse := func(what, why, run string) { all = append(all, &ConflictError{What: what, Why: why, Run: run}) }
	if given != nil && given.Fingerprint() != own.Fingerprint() {
		refuse("the CA set in "+c.Spec.PKI.Directory+" does not match the backup", fmt.Sprintf("the backup has %.12s, spec.pki.directory has %.12s: the restored cluster trusts only the backup's CA", own.Fingerprint(), given.Fingerprint()),
			"remove spec.pki.directory from the inventory")
	}
	if len(then.settings) == 0 {
		refuse("the backup has no ConfigMap kube-system/"+configMap, "kubeadm did not create its cluster, or did not finish", "use another backup: ha-install backup list INVENTORY")
	} else if differ, err := differentSettings(then.settings, wanted, networks); err != nil {
		all = append(all, err)
	} else if len(differ) > 0 {
		refuse("the inventory's networks differ from the backup's", strings.Join(differ, "\n     ")+"\n     the Services and Nodes in the backup have addresses in the old networks", "set these fields to what the cluster had")
	}
	is, err1 := release.Parse(c.Spec.Kubernetes.Version)
	was, err2 := release.Parse(m.KubernetesVersion)
	if m.KubernetesVersion != "" && (err1 != nil || err2 != nil || is.Major != was.Major || is.Minor < was.Minor || is.Minor > was.Minor+1) {
		refuse(fmt.Sprintf("the backup is from Kubernetes %s, but the inventory specifies %s", m.KubernetesVersion, c.Spec.Kubernetes.Version), "an API server only reads data stored by its own or the previous minor version",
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

// formerly returns the addresses of the backup's members that are not in the inventory.
func formerly(c *inventory.Cluster, m backup.Manifest) []string {
	var all []string
	for _, member := range m.Members {
		if u, err := url.Parse(member.PeerURL); err == nil {
			all = append(all, u.Hostname())
		}
	}
	return elsewhereThan(c, all)
}

// elsewhereThan returns the addresses that are not in the inventory.
func elsewhereThan(c *inventory.Cluster, addresses []string) []string {
	now := map[string]bool{}
	for _, ih := range c.Spec.Hosts {
		now[ih.Address], now[ih.IP().String()] = true, true
	}
	return slices.DeleteFunc(slices.Clone(addresses), func(a string) bool { return now[a] })
}
