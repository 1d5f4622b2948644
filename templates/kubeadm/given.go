package kubeadm

import (
	"strings"

	"github.com/ha-install/ha-install/inventory"
)

// ComponentOf returns the configuration that kubeadm derives from documents for a group.
func ComponentOf(documents []byte, group string) ([]byte, error) { return component(documents, group) }

// PendingPaths returns the fields of PendingChanges, without their values.
func PendingPaths(c *inventory.Cluster, group string, running []byte) (paths []string, _ error) {
	changes, err := PendingChanges(c, group, running)
	for _, change := range changes {
		path, _, _ := strings.Cut(change, ": ")
		paths = append(paths, path)
	}
	return paths, err
}

// HasValuesOf reports whether a running configuration agrees with a given one in these fields. If the fields
// are those that the inventory changes, it then overwrites nobody's edit.
func HasValuesOf(group string, running, given []byte, paths []string) bool {
	is, was, err := leavesOfBoth(group, running, given)
	for _, path := range paths {
		a, b := is[path], was[path]
		bothUnset := unset(a) && unset(b) && a != false && b != false // false may be a choice against a default
		if !bothUnset && !alike(a, b) {
			return false
		}
	}
	return err == nil
}
