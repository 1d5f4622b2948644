package sim

import (
	"cmp"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"
)

// OldEtcd is the tag that kubeadm 1.36 names. Bundles and clusters of earlier programs have it.
const OldEtcd = "3.6.8-0"

// EtcdOf returns the version of etcd that comes with a version of Kubernetes.
func EtcdOf(kubernetes string) string {
	if v, err := version.ParseSemantic(kubernetes); err == nil && v.Minor() >= 37 {
		return "3.7.5"
	}
	return "3.6.18"
}

// kubeadmsEtcd is the tag that kubeadm writes unless its documents name one. It is that of EtcdOf, so
// that most bundles need no etcd. A host that has got the image of OldEtcd has the kubeadm that names it.
func (h *Host) kubeadmsEtcd(kubernetes string) string {
	tag := EtcdOf(kubernetes) + "-0"
	if strings.HasPrefix(tag, "3.6.") && h.Images["registry.k8s.io/etcd:"+OldEtcd] != "" {
		return OldEtcd
	}
	return tag
}

// EtcdVersion is the version of the etcd that last started on the host.
func (h *Host) EtcdVersion() string { return cmp.Or(etcdVersionIn(h.etcdRuns), EtcdOf("")) }

// etcdVersionIn avoids a YAML parser, because every status request calls it.
func etcdVersionIn(manifest string) string {
	_, rest, _ := strings.Cut(manifest, "/etcd:")
	tag, _, _ := strings.Cut(rest, "\n")
	number, _, _ := strings.Cut(tag, "-")
	return number
}

// inspectEtcdFloor requires that every member has run 3.6.11 or later before one starts 3.7.
func (h *Host) inspectEtcdFloor(manifest string) {
	if !strings.HasPrefix(etcdVersionIn(manifest), "3.7.") || h.listed() == nil {
		return
	}
	for _, other := range h.w.sorted() {
		v, err := version.ParseSemantic(etcdVersionIn(other.etcdRuns))
		if err == nil && other.listed() != nil && v.LessThan(version.MustParseSemantic("3.6.11")) {
			h.w.accuse("%s starts etcd 3.7 while %s is at %s", h.name, other.name, v)
		}
	}
}
