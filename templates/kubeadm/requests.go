package kubeadm

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/resource"
)

// LargeMaster is the memory from which a master's components get their full requests, in bytes. A host of 4 GB has it.
const LargeMaster = 3500 << 20

// Requests returns what a component requests on a master with that many bytes of memory, or nil for kubeadm's.
// The requests keep the scheduler from giving that memory to pods.
func Requests(component string, memory int64) corev1.ResourceList {
	var millicores, mebibytes int64
	switch component {
	case "etcd":
		millicores, mebibytes = 200, 512
	case "kube-apiserver":
		millicores, mebibytes = 250, 1024
	default:
		return nil
	}
	if memory < LargeMaster {
		mebibytes /= 2
	}
	return corev1.ResourceList{
		corev1.ResourceCPU:    *resource.NewMilliQuantity(millicores, resource.DecimalSI),
		corev1.ResourceMemory: *resource.NewQuantity(mebibytes<<20, resource.BinarySI),
	}
}

// requestsPatch is a further document for a component's file of patches, or "".
func requestsPatch(component string, memory int64) string {
	requests := Requests(component, memory)
	if requests == nil {
		return ""
	}
	return fmt.Sprintf(`---
{"spec":{"containers":[{"name":%q,"resources":{"requests":{"cpu":%q,"memory":%q}}}]}}
`, component, requests.Cpu(), requests.Memory())
}

// HasOurRequests reports whether a component has the Requests of a master of any size.
func HasOurRequests(c corev1.Container) bool {
	is := func(memory int64) bool {
		return equality.Semantic.DeepEqual(c.Resources.Requests, Requests(c.Name, memory))
	}
	return len(c.Resources.Requests) > 0 && (is(0) || is(LargeMaster))
}

// KubeadmRequests returns what kubeadm gives those components that have Requests.
func KubeadmRequests(component string) corev1.ResourceList {
	if component == "etcd" {
		return corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("100m"), corev1.ResourceMemory: resource.MustParse("100Mi")}
	}
	return corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("250m")}
}
