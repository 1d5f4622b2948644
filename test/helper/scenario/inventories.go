package scenario

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/fake/s3server"
	"github.com/ha-install/ha-install/test/fake/sshd"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

// LabeledCluster returns clusters.Prod with a label and a taint on every node.
func LabeledCluster(t *testing.T) *inventory.Cluster {
	c := clusters.Prod()
	for i := range c.Spec.Hosts {
		if h := &c.Spec.Hosts[i]; h.Role != inventory.RoleLoadBalancer {
			h.Labels = map[string]string{"site": "east"}
			h.Taints = []inventory.Taint{{Key: "dedicated", Value: "x", Effect: "NoSchedule"}}
		}
	}
	return c
}

// FiveMasters returns c plus cp-4, cp-5 and w-2.
func FiveMasters(c *inventory.Cluster) *inventory.Cluster {
	five := *c
	five.Spec.Hosts = slices.Clone(c.Spec.Hosts)
	for i, name := range []string{"cp-4", "cp-5", "w-2"} {
		role := inventory.RoleControlPlane
		if name == "w-2" {
			role = inventory.RoleWorker
		}
		address := fmt.Sprintf("198.51.100.%d", 40+i)
		five.Spec.Hosts = append(five.Spec.Hosts, inventory.Host{Name: name, Address: address, InternalAddress: address, Role: role})
	}
	return &five
}

// OfSize returns c with as many more workers as make n hosts: n-001, n-002 and so on.
func OfSize(c *inventory.Cluster, n int) *inventory.Cluster {
	large := *c
	large.Spec.Hosts = slices.Clone(c.Spec.Hosts)
	for i := 1; len(large.Spec.Hosts) < n; i++ {
		address := fmt.Sprintf("203.0.113.%d", i)
		large.Spec.Hosts = append(large.Spec.Hosts, inventory.Host{Name: fmt.Sprintf("n-%03d", i), Address: address, InternalAddress: address, Role: inventory.RoleWorker})
	}
	return &large
}

// FourMasters returns c plus the master cp-4.
func FourMasters(c *inventory.Cluster) *inventory.Cluster {
	return inventory.WithoutHost(inventory.WithoutHost(FiveMasters(c), "cp-5"), "w-2")
}

// WithoutHosts returns c without the named hosts.
func WithoutHosts(c *inventory.Cluster, names []string) *inventory.Cluster {
	for _, name := range names {
		c = inventory.WithoutHost(c, name)
	}
	return c
}

// NewHostsCluster returns an inventory with new addresses and a new endpoint. Some hosts keep their
// names.
func NewHostsCluster(t *testing.T) *inventory.Cluster {
	t.Helper()
	c := clusters.Prod()
	c.Spec.PKI.Directory = ""
	c.Spec.Endpoint.Host, c.Spec.LoadBalancer.VIP = "198.51.100.200", "198.51.100.200"
	names := map[string]string{"cp-2": "cp-7", "cp-3": "cp-8", "lb-1": "lb-7", "lb-2": "lb-8"} // cp-1 and w-1 keep theirs
	for i := range c.Spec.Hosts {
		h := &c.Spec.Hosts[i]
		if name := names[h.Name]; name != "" {
			h.Name = name
		}
		h.Address = fmt.Sprintf("198.51.100.%d", 70+i)
		h.InternalAddress = h.Address
	}
	return c
}

// WithoutCA returns c without a CA directory, so that a run uses the set that the cluster has.
func WithoutCA(c *inventory.Cluster) *inventory.Cluster {
	without := *c
	without.Spec.PKI.Directory = ""
	return &without
}

// WithQuota returns c with the given etcd quota.
func WithQuota(c *inventory.Cluster, bytes int64) *inventory.Cluster {
	other := *c
	other.Spec.Kubeadm.ClusterConfiguration = map[string]any{"etcd": map[string]any{"local": map[string]any{
		"extraArgs": []any{map[string]any{"name": "quota-backend-bytes", "value": fmt.Sprint(bytes)}},
	}}}
	return &other
}

// AtOlderVersion returns c at clusters.OlderVersion.
func AtOlderVersion(c *inventory.Cluster) *inventory.Cluster {
	older := *c
	older.Spec.Kubernetes.Version = clusters.OlderVersion
	older.Spec.Software.Bundle = "older.tar"
	return &older
}

// BackedUpEvery returns c with scheduled backups.
func BackedUpEvery(c *inventory.Cluster, every string) *inventory.Cluster {
	with := *c
	with.Spec.Backup = inventory.Backup{Schedule: every, Keep: 7, Recipients: []string{"age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"}}
	return &with
}

// FakeSecretKey is the fake S3 secret key that CopiedEvery configures.
const FakeSecretKey = "not/a/secret/of/anybody"

// CopiedEvery returns c with scheduled backups that are copied to SFTP, S3 and the masters.
func CopiedEvery(t *testing.T, c *inventory.Cluster, every string) *inventory.Cluster {
	t.Helper()
	s := sshd.New(t, sshd.Options{})
	keys := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(keys, []byte("[default]\naws_access_key_id = tester\naws_secret_access_key = "+FakeSecretKey+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	with := BackedUpEvery(c, every)
	with.Spec.Backup.Copies = []inventory.BackupCopy{
		{To: fmt.Sprintf("sftp://backup@%s:%d%s", s.Host(), s.Port(), t.TempDir()), SSH: inventory.SSH{IdentityFiles: []string{s.KeyFile}, KnownHosts: []string{s.KnownHosts(t)}}},
		{To: "s3://bucket/prefix", Endpoint: s3server.NewMock(t).Copy.Endpoint, CredentialsFile: keys},
		{To: "masters:///var/backups/ha-install"},
	}
	return with
}
