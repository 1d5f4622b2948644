package backup

import (
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
)

// DefaultPrefix is where an API server stores its objects in etcd, unless --etcd-prefix says otherwise.
const DefaultPrefix = "/registry"

// KubeadmConfigKey is the key of a ConfigMap that every cluster has, below its prefix.
const KubeadmConfigKey = "/configmaps/kube-system/kubeadm-config"

// StoragePrefix returns the --etcd-prefix that a snapshot's cluster ran with, without a final slash.
// It returns the expected one if the snapshot has a cluster there, or has none. Run Verify first.
func StoragePrefix(file, expected string) (string, error) {
	found, err := Records(file, func(key string) bool { return strings.HasSuffix(key, KubeadmConfigKey) })
	return PrefixIn(found, expected), err
}

// PrefixIn is StoragePrefix for some records of a snapshot, which must include those that end with KubeadmConfigKey.
func PrefixIn(records map[string][]byte, expected string) string {
	expected = CleanPrefix(expected)
	var prefixes []string
	for key := range records {
		if prefix, found := strings.CutSuffix(key, KubeadmConfigKey); found {
			prefixes = append(prefixes, prefix)
		}
	}
	if len(prefixes) == 0 || slices.Contains(prefixes, expected) {
		return expected
	}
	return slices.Min(prefixes)
}

// PrefixOf returns the prefix of API servers that have these flags.
func PrefixOf(args []inventory.Arg) string {
	prefix := DefaultPrefix
	for _, arg := range args {
		if arg.Name == "etcd-prefix" {
			prefix = CleanPrefix(arg.Value)
		}
	}
	return prefix
}

// CleanPrefix spells a value of --etcd-prefix as the keys do.
func CleanPrefix(prefix string) string { return strings.TrimSuffix(path.Join("/", prefix), "/") }
