package controlplane

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// EditManifest returns a component's manifest as edit leaves it, or no file if edit changes nothing.
// The pod has exactly one container.
func EditManifest(ctx context.Context, h host.Reader, component string, edit func(*corev1.Pod) error) ([]host.File, error) {
	path := kubehost.ManifestDir + "/" + component + ".yaml"
	manifest, err := h.ReadFile(ctx, path)
	if err != nil {
		return nil, err
	}
	manifest, changed, err := EditPod(manifest, edit)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if !changed {
		return nil, nil
	}
	return []host.File{{Path: path, Mode: 0o600, Content: manifest}}, nil
}

// EditPod returns a static pod's manifest as edit leaves it. One that does not change keeps its bytes.
func EditPod(manifest []byte, edit func(*corev1.Pod) error) (_ []byte, changed bool, _ error) {
	var pod corev1.Pod
	if err := yaml.UnmarshalStrict(manifest, &pod); err != nil {
		return nil, false, err
	}
	if len(pod.Spec.Containers) != 1 {
		return nil, false, fmt.Errorf("%d containers, want one", len(pod.Spec.Containers))
	}
	edited := pod.DeepCopy()
	if err := edit(edited); err != nil || equality.Semantic.DeepEqual(&pod, edited) {
		return manifest, false, err
	}
	manifest, err := yaml.Marshal(edited)
	return manifest, true, err
}
