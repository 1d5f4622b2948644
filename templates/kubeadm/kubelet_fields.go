package kubeadm

import (
	"bytes"
	"maps"
	"slices"

	kubeletv1beta1 "k8s.io/kubelet/config/v1beta1"
	"k8s.io/kubernetes/cmd/kubeadm/app/util"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates"
)

// kubeletFieldsSince maps fields of the kubelet to the minor that brought them.
var kubeletFieldsSince = map[string]uint{
	"memoryReservationPolicy": 36, "tlsCurvePreferences": 36,
	"clientCertificateKeyAlgorithm": 38, "serverCertificateKeyAlgorithm": 38,
}

// linkedMinor is that of the kubeadm library, which would refuse or drop newer fields.
const linkedMinor = 37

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

func splitKubeletFields(all map[string]any) (linked, newer map[string]any) {
	linked, newer = maps.Clone(all), maps.Clone(all)
	maps.DeleteFunc(linked, func(field string, _ any) bool { return kubeletFieldsSince[field] > linkedMinor })
	maps.DeleteFunc(newer, func(field string, _ any) bool { return kubeletFieldsSince[field] <= linkedMinor })
	return linked, newer
}

// cutNewerFields takes the kubelet's fields that the library lacks out of documents, and returns them as YAML.
func cutNewerFields(documents []byte) (rest, cut []byte, err error) {
	if !slices.ContainsFunc(slices.Collect(maps.Keys(kubeletFieldsSince)), func(field string) bool { return bytes.Contains(documents, []byte(field)) }) {
		return documents, nil, nil // parsing is slow, and this runs for each host
	}
	byKind, err := util.SplitConfigDocuments(documents)
	if err != nil {
		return nil, nil, err
	}
	kind := kubeletv1beta1.SchemeGroupVersion.WithKind("KubeletConfiguration")
	var all map[string]any
	if err := yaml.Unmarshal(byKind[kind], &all); err != nil {
		return nil, nil, err
	}
	linked, newer := splitKubeletFields(all)
	if len(newer) == 0 {
		return documents, nil, nil
	}
	if byKind[kind], err = yaml.Marshal(linked); err != nil {
		return nil, nil, err
	}
	cut, err = yaml.Marshal(newer)
	return bytes.Join(slices.Collect(maps.Values(byKind)), []byte("\n---\n")), cut, err
}
