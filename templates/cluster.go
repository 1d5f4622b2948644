package templates

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/ha-install/ha-install/inventory"
)

// Release parses the Kubernetes version. kubeadm would ask the internet what
// "stable" means (KubernetesReleaseVersion), so nothing but x.y.z passes.
func Release(c *inventory.Cluster) (*version.Version, error) {
	v, err := version.ParseSemantic(c.Spec.Kubernetes.Version)
	if err != nil {
		return nil, fmt.Errorf("spec.kubernetes.version %q: want a release such as v1.36.3", c.Spec.Kubernetes.Version)
	}
	return v, nil
}

// NewestPause is kubeadm's PauseVersion in the newest release that this program knows.
const NewestPause = "3.10.2"

// pauseVersions are those of older releases, by minor, where they differ.
var pauseVersions = map[uint]string{33: "3.10", 34: "3.10.1", 35: "3.10.1"}

// pauseImage is the sandbox image that kubeadm of the cluster's version wants. A bundle
// may be from a later release than this program knows, so a newer tag among its images wins.
func pauseImage(c *inventory.Cluster, bundled []string) (string, error) {
	v, err := Release(c)
	if err != nil {
		return "", err
	}
	tag, ok := pauseVersions[v.Minor()]
	if !ok {
		tag = NewestPause
	}
	for _, image := range bundled {
		_, other, _ := strings.Cut(image, "/pause:")
		if v, err := version.ParseGeneric(other); err == nil && v.GreaterThan(version.MustParseGeneric(tag)) {
			tag = other
		}
	}
	repository, ok := c.Spec.Kubeadm.ClusterConfiguration["imageRepository"].(string)
	if !ok {
		repository = "registry.k8s.io"
	}
	return repository + "/pause:" + tag, nil
}
