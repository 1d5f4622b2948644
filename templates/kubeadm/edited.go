package kubeadm

import (
	"bytes"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates/internal/memo"
)

// The component configurations that kubeadm keeps in ConfigMaps of kube-system.
const (
	KubeletGroup   = "kubelet.config.k8s.io"   // kubelet-config, key kubelet
	KubeProxyGroup = "kubeproxy.config.k8s.io" // kube-proxy, key config.conf
)

// systemdResolv is what kubeadm gives kubelets where systemd-resolved runs.
const systemdResolv = "/run/systemd/resolve/resolv.conf"

// runtimeEndpoint is a field that kubeadm stores per host, so a host's file may
// differ from the ConfigMap.
const runtimeEndpoint = "containerRuntimeEndpoint"

// Edits lists the fields of a running component configuration that kubeadm would revert
// when it applies the inventory. Entries look like "mode: ipvs, will be unset" and are
// sorted by path. Fields at their zero value in the cluster do not count.
func Edits(c *inventory.Cluster, group string, running []byte) ([]string, error) {
	documents, err := InitDocuments(c, c.ControlPlanes()[0], Init{EtcdExisting: true})
	if err != nil {
		return nil, err
	}
	return EditsSince(documents, group, running)
}

// EditsSince is like Edits, but compares with the given kubeadm documents.
func EditsSince(documents []byte, group string, running []byte) ([]string, error) {
	wanted, err := component(documents, group)
	if err != nil {
		return nil, err
	}
	is, will, err := leavesOfBoth(group, running, wanted)
	return edits(is, will), err
}

// leavesOfBoth flattens the running and the wanted configuration.
func leavesOfBoth(group string, running, wanted []byte) (is, will map[string]any, err error) {
	if is, err = leavesOf(running); err != nil {
		return nil, nil, fmt.Errorf("%s in the cluster: %w", group, err)
	}
	if will, err = leavesOf(wanted); err != nil {
		return nil, nil, fmt.Errorf("%s: %w", group, err)
	}
	ignoreDefaultMode(group, is, will)
	return is, will, nil
}

// edits compares the running values with the wanted ones.
func edits(is, will map[string]any) []string {
	var edits []string
	for _, path := range slices.Sorted(maps.Keys(is)) {
		switch {
		case unset(is[path]) || path == "apiVersion" || alike(is[path], will[path]):
		case path == "resolvConf" && is[path] == systemdResolv: // kubeadm asks the host
		case path == runtimeEndpoint:
		case unset(will[path]):
			edits = append(edits, fmt.Sprintf("%s: %v, will be unset", path, is[path]))
		default:
			edits = append(edits, fmt.Sprintf("%s: %v, will be %v", path, is[path], will[path]))
		}
	}
	return edits
}

// PendingChanges lists all differences between a running component configuration and the
// inventory: the Edits, new fields ("maxPods: will be set"), and explicit false
// values ("failSwapOn: false, will be unset").
func PendingChanges(c *inventory.Cluster, group string, running []byte) ([]string, error) {
	wanted, err := stored(c, group)
	if err != nil {
		return nil, err
	}
	is, will, err := leavesOfBoth(group, running, wanted)
	if err != nil {
		return nil, err
	}
	owed := edits(is, will)
	for _, path := range slices.Sorted(maps.Keys(is)) {
		_, stays := will[path]
		if on, choice := is[path].(bool); choice && !on && !stays {
			owed = append(owed, path+": false, will be unset")
		}
	}
	own := map[string]map[string]any{KubeletGroup: kubeletFields(c), KubeProxyGroup: c.Spec.Kubeadm.KubeProxyConfiguration}[group]
	unmet, err := unmetOf("", own, group, wanted, running)
	for _, path := range unmet {
		path, _, _ = strings.Cut(strings.TrimPrefix(path, "."), "[")
		if path != runtimeEndpoint && !slices.ContainsFunc(owed, func(line string) bool { return strings.HasPrefix(line, path+": ") }) {
			owed = append(owed, path+": will be set")
		}
	}
	return owed, err
}

// stored returns a component's configuration as kubeadm would store it. For group
// "" it returns the normalized ClusterConfiguration.
func stored(c *inventory.Cluster, group string) ([]byte, error) {
	if group == "" {
		document, err := ClusterConfiguration(c, true)
		if err != nil {
			return nil, err
		}
		return ComparableConfiguration(document)
	}
	documents, err := InitDocuments(c, c.ControlPlanes()[0], Init{EtcdExisting: true})
	if err != nil {
		return nil, err
	}
	return component(documents, group)
}

// component returns the configuration that kubeadm derives from documents for a group.
func component(documents []byte, group string) ([]byte, error) {
	return components(slices.Concat([]byte(group+"\n"), documents))
}

// components takes the group in the first line, and the documents after it.
var components = memo.Of(func(input []byte) ([]byte, error) {
	group, documents, _ := bytes.Cut(input, []byte("\n"))
	return deriveComponent(documents, string(group))
})

func deriveComponent(documents []byte, group string) ([]byte, error) {
	config, err := load(documents)
	if err != nil {
		return nil, err
	}
	document, err := config.ComponentConfigs[group].Marshal()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", group, err)
	}
	return document, nil
}

// leavesOf flattens a document into values by path, such as "conntrack.min". A
// list is one value.
func leavesOf(document []byte) (map[string]any, error) {
	var m map[string]any
	if err := yaml.Unmarshal(document, &m); err != nil {
		return nil, err
	}
	leaves := map[string]any{}
	var walk func(prefix string, m map[string]any)
	walk = func(prefix string, m map[string]any) {
		for key, v := range m {
			if object, ok := v.(map[string]any); ok {
				walk(prefix+key+".", object)
			} else {
				leaves[prefix+key] = v
			}
		}
	}
	walk("", m)
	return leaves, nil
}

// unset reports whether v is empty or zero.
func unset(v any) bool {
	switch v := v.(type) {
	case nil:
		return true
	case string:
		return v == "" || v == "0" || v == "0s"
	case []any:
		return len(v) == 0
	}
	return reflect.ValueOf(v).IsZero()
}

// alike compares two values; "60s" and "1m0s" are the same.
func alike(a, b any) bool {
	x, ok := a.(string)
	y, ok2 := b.(string)
	if ok && ok2 && strings.ContainsAny(x, "smh") {
		m, err := time.ParseDuration(x)
		n, err2 := time.ParseDuration(y)
		if err == nil && err2 == nil {
			return m == n
		}
	}
	return reflect.DeepEqual(a, b)
}
