package settings

import (
	"fmt"
	"path"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates"
)

// volumeRules checks the inventory's extraVolumes. One that has the mount path of ours or kubeadm's
// replaces that.
func volumeRules(c *component) {
	mounted := map[string]bool{}
	for i, v := range c.cluster.Spec.Kubeadm.ExtraVolumes(c.field) {
		at := fmt.Sprintf("%s.%s.extraVolumes[%d]", clusterField, c.field, i)
		switch {
		case v.MountPath == "":
			c.refuseAt(at+".mountPath", "missing, so the kubelet rejects the pod of "+c.name, "want the path in the container")
		case v.HostPath == "":
			c.refuseAt(at+".hostPath", "missing, so the kubelet rejects the pod of "+c.name, "want the path on the control plane nodes")
		case mounted[v.MountPath] && c.mountsOf(v.MountPath) > 1:
			c.refuseAt(at+".mountPath", "an earlier volume has this mount path, so the kubelet rejects the pod of "+c.name, "remove one of the two")
		case c.hidesOwnFiles(v):
			c.warnAt(at+".hostPath", c.name+" reads this directory instead of the installer's files in "+v.MountPath, "mount it at another path")
		}
		mounted[v.MountPath] = true
	}
}

// mountsOf counts the volumes at a mount path. kubeadm keeps one volume of each name.
func (c *component) mountsOf(mountPath string) int {
	names := map[string]bool{}
	for _, v := range c.volumes {
		if v.MountPath == mountPath {
			names[v.Name] = true
		}
	}
	return len(names)
}

func (c *component) hidesOwnFiles(v inventory.Volume) bool {
	at := path.Clean(v.MountPath)
	own := at == templates.PKIDir && c.name != scheduler.name || at == templates.APIServerDir && c.name == apiServer.name
	return own && path.Clean(v.HostPath) != at && !c.cluster.IsAdopted()
}
