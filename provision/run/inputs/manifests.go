package inputs

import (
	"cmp"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/addonsource"
	"github.com/ha-install/ha-install/templates/flannel"
)

// NetworkManifests returns the objects of the pod network: flannel's, the user's, or none.
// bundled are the images of the run's software.
func NetworkManifests(s *session.Session, bundled []string) ([]*unstructured.Unstructured, error) {
	cni := s.Cluster.Spec.Network.CNI
	switch cni.Plugin {
	case inventory.CNINone, inventory.CNICilium: // see NetworkChart
		return nil, nil
	case inventory.CNIFlannel:
		stream, err := flannel.Manifests(s.Cluster, bundled...)
		if err != nil {
			return nil, err
		}
		return kube.Decode(stream)
	}
	var objects []*unstructured.Unstructured
	for _, name := range cni.Manifests {
		more, err := readCNIManifest(s, name)
		if err != nil {
			return nil, err
		}
		objects = append(objects, more...)
	}
	return objects, nil
}

// readCNIManifest reads a file of spec.network.cni.manifests.
func readCNIManifest(s *session.Session, name string) ([]*unstructured.Unstructured, error) {
	stream, err := usertext.ManifestLimit.ReadFile(s.Path(name))
	if err = cmp.Or(err, usertext.RefuseSOPS(name, stream)); err != nil {
		return nil, err
	}
	objects, _, err := kube.DecodeFile(stream)
	if err == nil && len(objects) == 0 {
		err = errors.New("the file contains no objects")
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return addonsource.WithoutUnusedHooks(objects), nil
}

// ManifestWarnings lists likely mistakes in the user's manifests. CheckFiles reports unreadable
// ones.
func ManifestWarnings(s *session.Session) (issues []inventory.Issue) {
	for i, name := range s.Cluster.Spec.Network.CNI.Manifests {
		data, _ := usertext.ManifestLimit.ReadFile(s.Path(name))
		_, warnings, _ := kube.DecodeFile(data)
		for _, w := range warnings {
			issue := s.Cluster.Issue(fmt.Sprintf("spec.network.cni.manifests[%d]", i), fmt.Sprintf("%s: line %d: %s", name, w.Line, w.Message), w.Hint)
			issue.Warning = true
			issues = append(issues, issue)
		}
	}
	return issues
}
