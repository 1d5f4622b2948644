package state

import (
	"context"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kubehost"
)

// ImageVersion is the tag of a static pod's image.
func ImageVersion(path string, manifest []byte) (string, error) {
	var pod corev1.Pod
	if err := yaml.Unmarshal(manifest, &pod); err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	if len(pod.Spec.Containers) != 1 {
		return "", fmt.Errorf("%s: %d containers, want one", path, len(pod.Spec.Containers))
	}
	image := pod.Spec.Containers[0].Image
	return image[strings.LastIndex(image, ":")+1:], nil
}

// ManifestTags returns the image tags of a master's static pods. It omits a component
// whose manifest is missing or invalid, as after a full disk.
func ManifestTags(ctx context.Context, h host.Reader) (map[string]string, error) {
	var paths []string
	for _, component := range kube.Components {
		paths = append(paths, kubehost.ManifestDir+"/"+component+".yaml")
	}
	there, err := h.Stat(ctx, paths...)
	if err != nil {
		return nil, err
	}
	tags := map[string]string{}
	for i, component := range kube.Components {
		if _, ok := there[paths[i]]; !ok {
			continue
		}
		manifest, err := h.ReadFile(ctx, paths[i])
		if err != nil {
			return nil, err
		}
		if tag, err := ImageVersion(paths[i], manifest); err == nil {
			tags[component] = tag
		}
	}
	return tags, nil
}
