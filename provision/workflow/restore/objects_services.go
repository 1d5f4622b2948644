package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube/objects"
)

// create makes a missing object. A Service gets the addresses and ports that it had, except those that the cluster refuses.
func (r *objectRestore) create(ctx context.Context, w objectWrite, wanted *unstructured.Unstructured) error {
	wanted = wanted.DeepCopy()
	setClusterIPs(wanted, w.ClusterIPs)
	var lost []string
	for {
		_, err := r.resource(w.Object).Create(ctx, wanted, metav1.CreateOptions{})
		if err == nil {
			break
		}
		if !w.Is(objects.Services) {
			return err
		}
		what := giveUp(wanted, err)
		if what == "" {
			return err
		}
		lost = append(lost, what)
	}
	for _, what := range lost {
		phase.Tell(ctx, fmt.Sprintf("warning: %s does not get its %s back, because that is taken or out of range; it has a new one", w, what))
	}
	return nil
}

func setClusterIPs(service *unstructured.Unstructured, addresses []string) {
	if len(addresses) > 0 {
		_ = unstructured.SetNestedField(service.Object, addresses[0], "spec", "clusterIP") // spec is a map
		_ = unstructured.SetNestedStringSlice(service.Object, addresses, "spec", "clusterIPs")
	}
}

// giveUp removes from a Service the address or port that the API server could not allocate, and names it. It returns ""
// for any other refusal. The texts are those of pkg/registry/core/service/storage/alloc.go in Kubernetes.
func giveUp(service *unstructured.Unstructured, refusal error) string {
	status, ok := errors.AsType[*apierrors.StatusError](refusal)
	if !ok || status.ErrStatus.Details == nil {
		return ""
	}
	for _, cause := range status.ErrStatus.Details.Causes {
		switch {
		case strings.HasPrefix(cause.Field, "spec.clusterIPs"):
			return giveUpClusterIP(service, cause.Message)
		case strings.HasSuffix(cause.Field, ".nodePort"):
			return giveUpNodePort(service, cause.Field)
		case strings.Contains(cause.Message, "failed to allocate requested HealthCheck NodePort"): // an internal error, without a field
			if port, had, _ := unstructured.NestedFieldNoCopy(service.Object, "spec", "healthCheckNodePort"); had {
				unstructured.RemoveNestedField(service.Object, "spec", "healthCheckNodePort")
				return fmt.Sprint("node port for health checks ", port)
			}
		}
	}
	return ""
}

// giveUpClusterIP keeps the first of two addresses if only the second is refused. The second cannot be asked for alone.
func giveUpClusterIP(service *unstructured.Unstructured, why string) string {
	addresses, _, _ := unstructured.NestedStringSlice(service.Object, "spec", "clusterIPs")
	if len(addresses) == 0 || slices.Contains(addresses, "None") {
		return ""
	}
	if len(addresses) == 2 && strings.Contains(why, "failed to allocate IP "+addresses[1]+": ") {
		setClusterIPs(service, addresses[:1])
		return "cluster IP " + addresses[1]
	}
	unstructured.RemoveNestedField(service.Object, "spec", "clusterIP")
	unstructured.RemoveNestedField(service.Object, "spec", "clusterIPs")
	return "cluster IP " + strings.Join(addresses, " and ")
}

// giveUpNodePort takes the number from all ports that share it, as TCP and UDP may.
func giveUpNodePort(service *unstructured.Unstructured, field string) string {
	ports, _, _ := unstructured.NestedSlice(service.Object, "spec", "ports")
	var refused any
	for i, port := range ports {
		if field == fmt.Sprintf("spec.ports[%d].nodePort", i) {
			refused = port.(map[string]any)["nodePort"]
		}
	}
	if refused == nil {
		return ""
	}
	for _, port := range ports {
		if fields := port.(map[string]any); fields["nodePort"] == refused {
			delete(fields, "nodePort")
		}
	}
	_ = unstructured.SetNestedSlice(service.Object, ports, "spec", "ports") // spec is a map
	return fmt.Sprint("node port ", refused)
}

// otherAddress says that an existing Service has another cluster IP than it had, or returns "".
func otherAddress(stored, now objects.Object) string {
	if len(stored.ClusterIPs) == 0 || len(now.ClusterIPs) == 0 || stored.ClusterIPs[0] == now.ClusterIPs[0] {
		return ""
	}
	return fmt.Sprintf("%s keeps its cluster IP %s, because that cannot be changed; to get %s back, delete the Service first",
		stored, now.ClusterIPs[0], stored.ClusterIPs[0])
}
