package provision

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates/flannel"
)

// network applies the pod network: the embedded flannel, or the user's manifests.
func (a *apply) network() phase.Phase {
	p := a.applying("network", func(context.Context, *kube.Client) ([]*unstructured.Unstructured, error) { return a.networkManifests() })
	p.After = []string{"init"}
	p.Foresee = func(context.Context, []string) (phase.State, []phase.Change, error) { return a.foreseeNetwork() }
	return p
}

// applying returns a phase that applies objects server-side, unless they already match.
func (s *Site) applying(name string, wanted func(context.Context, *kube.Client) ([]*unstructured.Unstructured, error)) phase.Phase {
	read := func(ctx context.Context) (*kube.Client, []*unstructured.Unstructured, error) {
		client, err := s.anyAPI(ctx)
		if err != nil {
			return nil, nil, err
		}
		objects, err := wanted(ctx, client)
		return client, objects, err
	}
	return phase.Phase{
		Name: name,
		Done: func(ctx context.Context) (bool, error) {
			client, objects, err := read(ctx)
			if err != nil {
				return false, err
			}
			differ, err := client.Differ(ctx, objects)
			return !differ, err
		},
		Do: func(ctx context.Context) error {
			client, objects, err := read(ctx)
			if err != nil {
				return err
			}
			_, err = client.Apply(ctx, objects)
			return err
		},
		Explain: func(ctx context.Context) ([]phase.Change, error) {
			client, objects, err := read(ctx)
			if err != nil {
				return nil, err
			}
			differing, err := client.Differing(ctx, objects)
			return explainObjects(differing), err
		},
	}
}

// networkManifests returns the objects of the pod network, built once per run.
func (a *apply) networkManifests() ([]*unstructured.Unstructured, error) {
	once, _ := a.made.LoadOrStore("network", sync.OnceValues(a.makeNetworkManifests))
	return once.(func() ([]*unstructured.Unstructured, error))()
}

func (s *Site) makeNetworkManifests() ([]*unstructured.Unstructured, error) {
	cni := s.Cluster.Spec.Network.CNI
	switch cni.Plugin {
	case inventory.CNINone:
		return nil, nil
	case inventory.CNIFlannel:
		stream, err := flannel.Manifests(s.Cluster)
		if err != nil {
			return nil, err
		}
		return kube.Decode(stream)
	}
	var objects []*unstructured.Unstructured
	for _, name := range cni.Manifests {
		more, err := s.manifest(name)
		if err != nil {
			return nil, err
		}
		objects = append(objects, more...)
	}
	return objects, nil
}

// manifest reads a file of spec.network.cni.manifests.
func (s *Site) manifest(name string) ([]*unstructured.Unstructured, error) {
	stream, err := os.ReadFile(s.path(name))
	if err != nil {
		return nil, err
	}
	objects, _, err := kube.DecodeFile(stream)
	if err == nil && len(objects) == 0 {
		err = errors.New("the file contains no objects")
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return objects, nil
}

// labels puts the inventory's labels and taints on a Node. It keeps those set by others.
func (a *apply) labels(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "labels", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			client, err := a.anyAPI(ctx)
			if err != nil {
				return false, err
			}
			return client.NodeHas(ctx, ih.Name, ih.Labels, coreTaints(ih))
		},
		Do: func(ctx context.Context) error {
			client, err := a.anyAPI(ctx)
			if err != nil {
				return err
			}
			return client.DressNode(ctx, ih.Name, ih.Labels, coreTaints(ih))
		},
		After:   []string{"init", "join"},
		Explain: func(context.Context) ([]phase.Change, error) { return explainLabels(ih), nil },
		Foresee: func(context.Context, []string) (phase.State, []phase.Change, error) {
			if len(ih.Labels) == 0 { // kubeadm registers a Node with its taints
				return phase.AlreadyDone, nil, nil
			}
			return phase.ToChange, explainLabels(ih), nil
		},
	}
}

func coreTaints(ih inventory.Host) []corev1.Taint {
	taints := make([]corev1.Taint, 0, len(ih.Taints))
	for _, t := range ih.Taints {
		taints = append(taints, corev1.Taint{Key: t.Key, Value: t.Value, Effect: corev1.TaintEffect(t.Effect)})
	}
	return taints
}
