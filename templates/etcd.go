package templates

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/version"
)

// etcdTags replace the etcd that kubeadm names, which can lose data (see release.EtcdFix). They are listed by
// the minor of Kubernetes. The last one is current, and clusters and bundles may still have those before it.
var etcdTags = map[uint][]string{
	33: {"3.5.37-0"},
	34: {"3.6.18-0"},
	35: {"3.6.18-0"},
	36: {"3.6.18-0"},
	37: {"3.7.3-0", "3.7.5-0"},
	38: {"3.7.5-0"},
}

func etcdTagsOf(kubernetes string) []string {
	v, err := version.ParseSemantic(kubernetes)
	if err != nil {
		return nil
	}
	return etcdTags[v.Minor()]
}

// EtcdTag returns the tag that replaces kubeadm's etcd for a Kubernetes release, or "".
func EtcdTag(kubernetes string) string {
	tags := etcdTagsOf(kubernetes)
	if len(tags) == 0 {
		return ""
	}
	return tags[len(tags)-1]
}

// IsOwnEtcdTag reports whether ha-install chooses that tag for a Kubernetes release, or once did.
func IsOwnEtcdTag(kubernetes, tag string) bool { return slices.Contains(etcdTagsOf(kubernetes), tag) }
