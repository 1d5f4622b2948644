package helm

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"helm.sh/helm/v4/pkg/release/common"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
)

// ourLabel is on the revisions that ha-install writes. The helm program copies it to the next revision.
const ourLabel, ourValue = "ha-install.io/release", "addon"

// Revision is what the labels of a revision's Secret say.
type Revision struct {
	Namespace, Name string // of the release
	Number          int
	Status          string // "deployed", "failed", "pending-upgrade" and so on
	Ours            bool   // ha-install wrote it, or the revision that helm made it from
	secret          string
}

// Deployed reports whether the revision succeeded, and no later one has.
func (r Revision) Deployed() bool { return r.Status == common.StatusDeployed.String() }

// Revisions are in the order of their numbers.
type Revisions []Revision

// Named returns the revisions of the releases with these names, in all namespaces.
func Named(ctx context.Context, api corev1client.CoreV1Interface, names []string) (Revisions, error) {
	return list(ctx, api, metav1.NamespaceAll, "name in ("+strings.Join(names, ",")+")")
}

// list asks only for the labels: each revision holds a whole chart.
func list(ctx context.Context, api corev1client.CoreV1Interface, namespace, selector string) (all Revisions, err error) {
	result := api.RESTClient().Get().Namespace(namespace).Resource("secrets").Param("labelSelector", "owner=helm,"+selector).
		SetHeader("Accept", "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json").Do(ctx)
	var secrets metav1.PartialObjectMetadataList
	data, err := result.Raw()
	if err == nil {
		err = json.Unmarshal(data, &secrets)
	}
	if err != nil {
		return nil, fmt.Errorf("list Helm's releases: %w", err)
	}
	for _, s := range secrets.Items {
		if number, err := strconv.Atoi(s.Labels["version"]); err == nil {
			all = append(all, Revision{s.Namespace, s.Labels["name"], number, s.Labels["status"], s.Labels[ourLabel] == ourValue, s.Name})
		}
	}
	slices.SortStableFunc(all, func(a, b Revision) int { return a.Number - b.Number })
	return all, nil
}

// Of returns those of one release.
func (all Revisions) Of(namespace, name string) Revisions {
	return slices.DeleteFunc(slices.Clone(all), func(r Revision) bool { return r.Namespace != namespace || r.Name != name })
}

// Last returns the zero Revision if there is none.
func (all Revisions) Last() Revision {
	if len(all) == 0 {
		return Revision{}
	}
	return all[len(all)-1]
}

// Exist reports whether there is a release, and helm uninstall has not removed it.
func (all Revisions) Exist() bool {
	return len(all) > 0 && all.Last().Status != common.StatusUninstalled.String()
}

// Installed reports whether a release has succeeded since it was last uninstalled.
func (all Revisions) Installed() bool {
	return all.Exist() && slices.ContainsFunc(all, Revision.Deployed)
}
