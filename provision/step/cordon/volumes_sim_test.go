package cordon_test

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/workflow/reboot"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestAShutdownStopsClientsBeforeTheirStorage(t *testing.T) {
	onCluster(t, false, func(c cluster) {
		claim := func(name string) corev1.VolumeSource {
			return corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: name}}
		}
		c.API.Set("persistentvolumes", "", "disk", kubeapi.Object{"spec": kubeapi.Object{
			"local": kubeapi.Object{"path": "/disk"}, "claimRef": kubeapi.Object{"namespace": "data", "name": "disk"},
		}})
		for _, p := range []struct {
			name, owner string
			volume      corev1.VolumeSource
		}{
			{"a-storage", "StatefulSet", claim("disk")}, {"client", "StatefulSet", claim("ceph")},
			{"agent", "DaemonSet", claim("ceph")}, {"by-hand", "", claim("ceph")}, {"web", "StatefulSet", corev1.VolumeSource{}},
		} {
			pod := corev1.Pod{Spec: corev1.PodSpec{NodeName: "w-1", RestartPolicy: corev1.RestartPolicyNever, Volumes: []corev1.Volume{{Name: "v", VolumeSource: p.volume}}}}
			if p.owner != "" {
				pod.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: p.owner, Name: p.name, Controller: new(true)}}
			}
			c.API.Set("pods", "data", p.name, pod)
		}
		var deleted []string
		c.MayLoseQuorum, c.API.React = true, func(verb, resource, _, name string) {
			if verb == "DELETE" && resource == "pods" {
				deleted = append(deleted, name)
			}
		}
		said := c.mustRun(reboot.Shutdown(reboot.ShutdownOptions{Backup: scenario.BackupsIn(c.World)}), nil)
		if !slices.Equal(deleted, []string{"client", "a-storage"}) || !strings.Contains(said, "stop only with their hosts: data/by-hand") {
			c.t.Errorf("it deleted %q, and said:\n%s", deleted, said)
		}
	})
}
