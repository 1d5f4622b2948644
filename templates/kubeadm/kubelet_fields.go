package kubeadm

import (
	"maps"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates"
)

// kubeletFieldsSince maps fields of the kubelet to the minor that brought them.
var kubeletFieldsSince = map[string]uint{
	"memoryReservationPolicy": 36, "tlsCurvePreferences": 36,
	"clientCertificateKeyAlgorithm": 38, "serverCertificateKeyAlgorithm": 38,
}

// KubeletFieldSince returns the minor that brought one of the KubeletFieldsTooNew.
func KubeletFieldSince(field string) uint { return kubeletFieldsSince[field] }

// KubeletFieldsTooNew returns the inventory's kubelet fields that take effect only with a later minor.
func KubeletFieldsTooNew(c *inventory.Cluster) []string {
	release, err := templates.Release(c)
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(kubeletFieldsSince)), func(field string) bool {
		return c.Spec.Kubeadm.KubeletConfiguration[field] == nil || release.Minor() >= kubeletFieldsSince[field]
	})
}
