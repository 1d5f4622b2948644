package kubeapi

import (
	"fmt"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	fieldpath "k8s.io/apimachinery/pkg/util/validation/field"
)

// refusesAllocation answers a new Service that asks for an address or a node port of another. It assigns none itself.
func (s *Server) refusesAllocation(w http.ResponseWriter, at key, body Object) bool {
	if at.resource != "services" {
		return false
	}
	var wanted corev1.Service
	typed(body, &wanted)
	for k, o := range s.objects {
		if k.resource != "services" {
			continue
		}
		var other corev1.Service
		typed(o, &other)
		if taken := allocationError(wanted, other.Spec); taken != nil {
			refusal := taken.Status()
			refusal.Kind, refusal.APIVersion = "Status", "v1"
			reply(w, int(refusal.Code), refusal)
			return true
		}
	}
	return false
}

func allocationError(wanted corev1.Service, other corev1.ServiceSpec) *apierrors.StatusError {
	const portTaken = "provided port is already allocated"
	spec := fieldpath.NewPath("spec")
	invalid := func(at *fieldpath.Path, value any, why string) *apierrors.StatusError {
		return apierrors.NewInvalid(schema.GroupKind{Kind: "Service"}, wanted.Name, fieldpath.ErrorList{fieldpath.Invalid(at, value, why)})
	}
	has := func(port int32) bool {
		return port != 0 && slices.ContainsFunc(other.Ports, func(p corev1.ServicePort) bool { return p.NodePort == port })
	}
	for _, ip := range wanted.Spec.ClusterIPs {
		if ip != corev1.ClusterIPNone && slices.Contains(other.ClusterIPs, ip) {
			return invalid(spec.Child("clusterIPs"), wanted.Spec.ClusterIPs, "failed to allocate IP "+ip+": provided IP is already allocated")
		}
	}
	for i, port := range wanted.Spec.Ports {
		if has(port.NodePort) {
			return invalid(spec.Child("ports").Index(i).Child("nodePort"), port.NodePort, portTaken)
		}
	}
	if port := wanted.Spec.HealthCheckNodePort; has(port) {
		return apierrors.NewInternalError(fmt.Errorf("failed to allocate requested HealthCheck NodePort %d: %s", port, portTaken))
	}
	return nil
}
