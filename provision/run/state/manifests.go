package state

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// EmulatesAnnotation on a static pod names the release that it acts as, during a reversible upgrade.
const EmulatesAnnotation = "ha-install.io/emulates"

// ImageVersion is the release that a static pod acts as: the tag of its image, unless it emulates
// another. So backups, joins and repairs treat a reversibly upgraded cluster as the old one.
func ImageVersion(path string, manifest []byte) (string, error) {
	tag, emulated, err := versionsOf(path, manifest)
	return cmp.Or(emulated, tag), err
}

func versionsOf(path string, manifest []byte) (tag, emulated string, err error) {
	var pod corev1.Pod
	if err := yaml.Unmarshal(manifest, &pod); err != nil {
		return "", "", fmt.Errorf("%s: %w", path, err)
	}
	if len(pod.Spec.Containers) != 1 {
		return "", "", fmt.Errorf("%s: %d containers, want one", path, len(pod.Spec.Containers))
	}
	image := pod.Spec.Containers[0].Image
	return image[strings.LastIndex(image, ":")+1:], pod.Annotations[EmulatesAnnotation], nil
}

// Emulator returns the release that a master's API server runs while it acts as another, else "".
// Its manifest is the first that a reversible upgrade replaces.
func Emulator(ctx context.Context, h FileReader) (string, error) {
	manifest, err := h.ReadFile(ctx, layout.APIServerManifest)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	if tag, emulated, _ := versionsOf(layout.APIServerManifest, manifest); emulated != "" { // a lost manifest emulates nothing
		return tag, nil
	}
	return "", nil
}

// ManifestTags returns the ImageVersion of each of a master's static pods. It omits a component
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
	manifests, err := system.ReadAll(ctx, h, slices.Sorted(maps.Keys(there))...)
	tags := map[string]string{}
	for i, component := range kube.Components {
		if tag, err := ImageVersion(paths[i], manifests[paths[i]]); err == nil {
			tags[component] = tag
		}
	}
	return tags, err
}
