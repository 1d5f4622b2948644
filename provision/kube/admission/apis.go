package admission

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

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
		return advice.New("kubectl delete apiservice %s", a.Name), true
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
	var list struct {
		Items []apiService `json:"items"`
	}
	data, err := client.Discovery().RESTClient().Get().AbsPath("/apis/apiregistration.k8s.io/v1/apiservices").
		SetHeader("Accept", "application/json").Do(ctx).Raw()
	if err == nil {
		err = json.Unmarshal(data, &list)
	}
	if err != nil {
		return nil, fmt.Errorf("listing aggregated APIs: %w", err)
	}
	var down []API
	for _, s := range list.Items {
		available := meta.FindStatusCondition(s.Status.Conditions, "Available")
		if s.Spec.Service == nil || available == nil || available.Status == metav1.ConditionTrue {
			continue
		}
		down = append(down, API{
			Name: s.Metadata.Name, Service: s.Spec.Service.Namespace + "/" + s.Spec.Service.Name,
			Why: cmp.Or(available.Message, available.Reason), orphaned: available.Reason == "ServiceNotFound",
		})
	}
	return down, nil
}
