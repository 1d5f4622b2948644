package podnetwork

import (
	"context"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/step/node"
)

// keepingImages leaves flannel and kube-router as they run on hosts with their own software. Those may reach no
// registry, so only an upgrade asks them for new images. All other hosts have just got the images of the run's software.
func keepingImages(k *node.Kit, render func() ([]*unstructured.Unstructured, error)) wantedObjects {
	spec := k.Cluster.Spec
	keeps := !k.Upgrades && spec.Software.Source == inventory.SourceInstalled && spec.Network.CNI.Plugin == inventory.CNIFlannel
	return func(ctx context.Context, client *kube.Client) ([]*unstructured.Unstructured, error) {
		objects, err := render()
		if err != nil || !keeps {
			return objects, err
		}
		return withRunningImages(ctx, client, objects)
	}
}

// withRunningImages returns our objects with the images that their DaemonSets have in the cluster.
func withRunningImages(ctx context.Context, client *kube.Client, objects []*unstructured.Unstructured) ([]*unstructured.Unstructured, error) {
	objects = slices.Clone(objects)
	for i, o := range objects {
		if o.GetKind() != "DaemonSet" {
			continue
		}
		running, err := client.AppsV1().DaemonSets(o.GetNamespace()).Get(ctx, o.GetName(), metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if objects[i], err = withImagesOf(running, o); err != nil {
			return nil, err
		}
	}
	return objects, nil
}

func withImagesOf(running *appsv1.DaemonSet, wanted *unstructured.Unstructured) (*unstructured.Unstructured, error) {
	field := []string{"spec", "template", "spec", "containers"}
	containers, _, err := unstructured.NestedSlice(wanted.Object, field...)
	if err != nil {
		return nil, err
	}
	for _, item := range containers {
		container, _ := item.(map[string]any)
		for _, is := range running.Spec.Template.Spec.Containers {
			if is.Name == container["name"] {
				container["image"] = is.Image
			}
		}
	}
	kept := wanted.DeepCopy()
	return kept, unstructured.SetNestedSlice(kept.Object, containers, field...)
}
