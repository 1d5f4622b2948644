package kubeadm

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
)

// Unmet lists the fields set in raw whose running value differs from what kubeadm
// would write now. raw is a map under spec.kubeadm, and running is the cluster's
// document for group ("" is ClusterConfiguration). It returns sorted paths below
// path, without values, which may be secret.
func Unmet(c *inventory.Cluster, path string, raw map[string]any, group string, running []byte) ([]string, error) {
	wanted, err := stored(c, group)
	if err != nil {
		return nil, err
	}
	if group == "" {
		if running, err = ComparableConfiguration(running); err != nil {
			return nil, fmt.Errorf("%s in the cluster: %w", path, err)
		}
	}
	return unmetOf(path, raw, group, wanted, running)
}

// unmetOf is Unmet for a caller that has the wanted document, which is slow to make.
func unmetOf(path string, raw map[string]any, group string, wanted, running []byte) ([]string, error) {
	var want, is map[string]any
	if err := yaml.Unmarshal(wanted, &want); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if err := yaml.Unmarshal(running, &is); err != nil {
		return nil, fmt.Errorf("%s in the cluster: %w", path, err)
	}
	ignoreDefaultMode(group, is, want)
	return unmet(path, raw, want, is), nil
}

// unmet compares want with is, for the fields set in raw.
func unmet(path string, raw, want, is any) (paths []string) {
	switch raw := raw.(type) {
	case map[string]any:
		object, _ := want.(map[string]any)
		has, _ := is.(map[string]any)
		for _, key := range slices.Sorted(maps.Keys(raw)) {
			paths = append(paths, unmet(path+"."+key, raw[key], object[key], has[key])...)
		}
		return paths
	case []any:
		items, _ := want.([]any)
		has, _ := is.([]any)
		for i, item := range items {
			own := slices.ContainsFunc(raw, func(r any) bool { return itemKey(r, 0) == itemKey(item, 0) })
			if own && !slices.ContainsFunc(has, func(h any) bool { return reflect.DeepEqual(item, h) }) {
				paths = append(paths, path+"["+itemKey(item, i)+"]")
			}
		}
		return paths
	}
	if alike(want, is) {
		return nil
	}
	return []string{path}
}

// itemKey identifies a list item by its name, its scalar value, or else its index.
func itemKey(item any, i int) string {
	switch item := item.(type) {
	case map[string]any:
		if name, ok := item["name"].(string); ok {
			return name
		}
		return fmt.Sprint(i)
	default:
		return fmt.Sprint(item)
	}
}
