package stored

import (
	"context"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/kube/objects"
)

// History visits etcd's changes in the order of their revisions.
type History func(ctx context.Context, visit func(backup.Change) error) error

// InSnapshot returns the history that a verified snapshot holds.
func InSnapshot(file string) History {
	return func(ctx context.Context, visit func(backup.Change) error) error {
		return backup.Changes(ctx, file, visit)
	}
}

// Narrows reports whether the keys alone tell that a selection needs only a part of a cluster.
func Narrows(s objects.Selection) bool { return len(s.Namespaces) > 0 || namesOnly(s) }

// namesOnly reports whether the selection names single objects, and no whole kind.
func namesOnly(s objects.Selection) bool {
	return len(s.Names) > 0 && !slices.ContainsFunc(s.Names, func(arg string) bool { return !strings.Contains(arg, "/") })
}

// kubeadmConfig has the settings of the cluster's API servers.
var kubeadmConfig = Key{Resource: "configmaps", Namespace: "kube-system", Name: "kubeadm-config"}

// mayNeed reports whether an API server may need the object to serve a selection. Only it knows the kinds,
// so objects of any kind count. All outside the namespaces count too: volumes and definitions are among them.
func mayNeed(s objects.Selection, k Key) bool {
	named := slices.ContainsFunc(s.Names, func(arg string) bool { return strings.HasSuffix(arg, "/"+k.Name) })
	switch {
	case k.Kind() == "ipaddresses": // without their Services, the API server deletes each of them before it is ready
		return named
	case k.Namespace == "", k == kubeadmConfig:
		return true
	case len(s.Namespaces) > 0 && !slices.Contains(s.Namespaces, k.Namespace):
		return false
	}
	return named || !namesOnly(s)
}

// Extract returns the newest values of the keys that an API server needs to serve a selection.
func Extract(ctx context.Context, from History, prefix string, s objects.Selection) (map[string][]byte, error) {
	return extract(ctx, from, prefix, s, func(Key, backup.Change) bool { return true })
}

// extract is Extract over the changes that count.
func extract(ctx context.Context, from History, prefix string, s objects.Selection, counts func(Key, backup.Change) bool) (map[string][]byte, error) {
	values := map[string][]byte{}
	err := from(ctx, func(c backup.Change) error {
		k, isObject := ParseKey(prefix, c.Key)
		switch {
		case !isObject || !mayNeed(s, k) || !counts(k, c):
		case c.Deleted:
			delete(values, c.Key)
		default:
			values[c.Key] = c.Value
		}
		return nil
	})
	return values, err
}
