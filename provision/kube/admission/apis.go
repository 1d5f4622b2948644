package admission

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/kube"
)

// API is an aggregated API that does not answer. Meanwhile no namespace finishes terminating.
type API struct {
	Name    string `json:"name"`    // of the APIService: "v1beta1.metrics.k8s.io"
	Service string `json:"service"` // "namespace/name"
	Why     string `json:"why"`     // in the API server's words

	orphaned bool // its Service does not exist
}

func (a API) String() string {
	return fmt.Sprintf("the aggregated API %s (Service %s) is unavailable: %s", a.Name, a.Service, a.Why)
}

// Fix returns what to run. Without its Service, an API is the leftover of an uninstalled program.
func (a API) Fix() string {
	command, _ := a.Advice()
	return command.String()
}

// Advice returns the command of Fix, and whether it removes a leftover. Otherwise it only shows more.
func (a API) Advice() (_ advice.Command, removes bool) {
	if a.orphaned {
		return removal("apiservice", a.Name), true
	}
	return advice.New("kubectl describe apiservice %s", a.Name), false
}

// apiService has the fields of an APIService that matter here. Its own type is in a module that we
// do not need otherwise.
type apiService struct {
	Metadata metav1.ObjectMeta `json:"metadata"`
	Spec     struct {
		Service *admissionv1.ServiceReference `json:"service"` // nil for the API server's own groups
	} `json:"spec"`
	Status struct {
		Conditions []metav1.Condition `json:"conditions"`
	} `json:"status"`
}

// UnavailableAPIs returns the aggregated APIs that the API server reports as unavailable.
func UnavailableAPIs(ctx context.Context, client *kube.Client) ([]API, error) {
	apis, err := ListAPIs(ctx, client)
	return apis.Unavailable, err
}

// APIs are the versions of API groups for which an API server may call another server.
type APIs struct {
	Unavailable []API
	// These are names of APIServices. Aggregated are the available ones, and Converted belong to
	// custom resources that are served in several versions.
	Aggregated, Converted []string
}

// ListAPIs takes one request.
func ListAPIs(ctx context.Context, client *kube.Client) (apis APIs, _ error) {
	var list struct {
		Items []apiService `json:"items"`
	}
	data, err := client.Discovery().RESTClient().Get().AbsPath("/apis/apiregistration.k8s.io/v1/apiservices").
		SetHeader("Accept", "application/json").Do(ctx).Raw()
	if err == nil {
		err = json.Unmarshal(data, &list)
	}
	if err != nil {
		return apis, fmt.Errorf("listing aggregated APIs: %w", err)
	}
	custom := map[string][]string{} // by group
	for _, s := range list.Items {
		name := s.Metadata.Name
		switch available := meta.FindStatusCondition(s.Status.Conditions, "Available"); {
		case s.Spec.Service == nil && s.Metadata.Labels[managedLabel] == "true":
			_, group, _ := strings.Cut(name, ".")
			custom[group] = append(custom[group], name)
		case s.Spec.Service == nil || available == nil:
		case available.Status == metav1.ConditionTrue:
			apis.Aggregated = append(apis.Aggregated, name)
		default:
			apis.Unavailable = append(apis.Unavailable, API{
				Name: name, Service: s.Spec.Service.Namespace + "/" + s.Spec.Service.Name,
				Why: cmp.Or(available.Message, available.Reason), orphaned: available.Reason == "ServiceNotFound",
			})
		}
	}
	for _, group := range slices.Sorted(maps.Keys(custom)) {
		if len(custom[group]) > 1 {
			apis.Converted = append(apis.Converted, custom[group]...)
		}
	}
	return apis, nil
}

// managedLabel is "true" for the groups of custom resources, and "onstart" for the API server's own.
const managedLabel = "kube-aggregator.kubernetes.io/automanaged"
