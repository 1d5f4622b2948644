package kubeadm

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm/v1beta4"

	"github.com/ha-install/ha-install/inventory"
)

// mountMasterFiles gives a component all of spec.masterFiles if a flag points to one, because that file may name others.
func mountMasterFiles(c *inventory.Cluster, doc *v1beta4.ClusterConfiguration) {
	for name, component := range map[string]*v1beta4.ControlPlaneComponent{
		"apiServer": &doc.APIServer.ControlPlaneComponent, "controllerManager": &doc.ControllerManager, "scheduler": &doc.Scheduler,
	} {
		if c.Spec.Kubeadm.ReadsMasterFiles(name) {
			component.ExtraVolumes = append(component.ExtraVolumes, v1beta4.HostPathMount{
				Name: "ha-install-master-files", HostPath: inventory.MasterFilesDir, MountPath: inventory.MasterFilesDir,
				ReadOnly: true, PathType: corev1.HostPathDirectory,
			})
		}
	}
}
