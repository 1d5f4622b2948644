package podnetwork

import (
	"context"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/addons"
	"github.com/ha-install/ha-install/provision/step/node"
)

// InstallPlugin applies the pod network: the embedded flannel, Cilium's chart, or the user's manifests.
func InstallPlugin(k *node.Kit) phase.Phase {
	if netplugin.Of(k.Cluster).Traits().Release != "" {
		return addons.InstallNetwork(k, "network", k.NetworkChart)
	}
	p := applyObjects(k.Session, "network", keepingImages(k, k.NetworkManifests))
	p.After = []string{"init"}
	p.Foresee = func(context.Context, []string) (phase.State, []phase.Change, error) { return predictNetwork(k) }
	return p
}

type wantedObjects = func(context.Context, *kube.Client) ([]*unstructured.Unstructured, error)

// applyObjects returns a phase that applies objects server-side, unless they already match.
func applyObjects(s *session.Session, name string, wanted wantedObjects) phase.Phase {
	return phase.Phase{
		Name: name,
		Done: session.FromAPI(s, func(ctx context.Context, client *kube.Client) (bool, error) {
			objects, err := wanted(ctx, client)
			if err != nil {
				return false, err
			}
			differ, err := client.Differ(ctx, objects)
			return !differ, err
		}),
		Do: s.WithAPI(func(ctx context.Context, client *kube.Client) error {
			objects, err := wanted(ctx, client)
			if err != nil {
				return err
			}
			_, err = client.Apply(ctx, objects)
			return err
		}),
		Explain: session.FromAPI(s, func(ctx context.Context, client *kube.Client) ([]phase.Change, error) {
			objects, err := wanted(ctx, client)
			if err != nil {
				return nil, err
			}
			differing, err := client.Differing(ctx, objects)
			return explainObjects(differing), err
		}),
	}
}

func predictNetwork(k *node.Kit) (phase.State, []phase.Change, error) {
	objects, err := k.NetworkManifests()
	if err != nil || len(objects) == 0 {
		return phase.AlreadyDone, nil, err
	}
	var names []string
	for _, o := range objects {
		names = append(names, kube.ObjectName(o))
	}
	return phase.ToChange, explainObjects(names), nil
}

func explainObjects(names []string) []phase.Change {
	var explained []phase.Change
	for _, name := range names {
		explained = append(explained, phase.Change{Kind: phase.ChangeObject, Name: name, Text: "applied"})
	}
	return explained
}
