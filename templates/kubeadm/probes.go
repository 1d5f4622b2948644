package kubeadm

import (
	"encoding/json"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
)

// The probes that kubeadm writes suit a small database. They count failures, one every 10 s:
//
//   - The startup probe kills a component that is not up after four minutes. An etcd learner is not
//     ready before it has fetched the whole database, and has been promoted.
//   - The liveness probe kills it after 80 s without an answer. etcd's /livez reads a key, which waits
//     for a defragmentation or a hash. The API server's /livez asks that etcd, too.
const (
	kubeadmStartupFailures  = 24
	kubeadmLivenessFailures = 8
	kubeadmAPILiveness      = "/livez"

	etcdStartupFailures  = 8640 // a day, in which 8 GiB cross a link of 1 Mbit/s
	etcdLivenessFailures = 360  // an hour
	apiStartupFailures   = 360
	apiLiveness          = "/livez?exclude=etcd" // /readyz still takes the server out of the balancers
)

// probePatches has a strategic merge patch for each component whose probes differ from kubeadm's.
var probePatches = map[string]string{
	"etcd": fmt.Sprintf(`{"spec":{"containers":[{"name":"etcd","startupProbe":{"failureThreshold":%d},"livenessProbe":{"failureThreshold":%d}}]}}`,
		etcdStartupFailures, etcdLivenessFailures),
	"kube-apiserver": fmt.Sprintf(`{"spec":{"containers":[{"name":"kube-apiserver","startupProbe":{"failureThreshold":%d},"livenessProbe":{"httpGet":{"path":%q}}}]}}`,
		apiStartupFailures, apiLiveness),
}

// ResetProbes puts kubeadm's values in the place of ours. Manifests from before and after the upgrade that
// brings ours then compare as equal, while any other value still counts as an edit.
func ResetProbes(c *corev1.Container) {
	reset := func(p *corev1.Probe, ours, kubeadms int32) {
		if p != nil && p.FailureThreshold == ours {
			p.FailureThreshold = kubeadms
		}
	}
	switch c.Name {
	case "etcd":
		reset(c.StartupProbe, etcdStartupFailures, kubeadmStartupFailures)
		reset(c.LivenessProbe, etcdLivenessFailures, kubeadmLivenessFailures)
	case "kube-apiserver":
		reset(c.StartupProbe, apiStartupFailures, kubeadmStartupFailures)
		if p := c.LivenessProbe; p != nil && p.HTTPGet != nil && p.HTTPGet.Path == apiLiveness {
			p.HTTPGet.Path = kubeadmAPILiveness
		}
	}
}

// LacksProbes reports whether a component still has kubeadm's probes, and would get ours from a new manifest.
func LacksProbes(c *inventory.Cluster, component corev1.Container) bool {
	startup := component.StartupProbe
	if probePatches[component.Name] == "" || startup == nil || startup.FailureThreshold != kubeadmStartupFailures {
		return false
	}
	if !c.IsAdopted() {
		return true
	}
	own, err := json.Marshal(c.Spec.Adopted.Patches[component.Name])
	return err == nil && !strings.Contains(string(own), "startupProbe")
}
