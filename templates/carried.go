package templates

import (
	"path"
	"strings"

	"github.com/ha-install/ha-install/inventory"
)

// Carried says where to find the files that an adopted cluster's control plane reads, and that
// kubeadm does not write. Backups and new masters get them.
type Carried struct {
	Files      []string          `json:"files,omitempty"`      // paths on the host
	Encryption string            `json:"encryption,omitempty"` // the one that configures encryption at rest
	Mounts     map[string]string `json:"mounts,omitempty"`     // host paths, by their paths in the pods
}

// NoEncryption is the EncryptionConfiguration of an API server that has none.
const NoEncryption = `apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- providers:
  - identity: {}
  resources:
  - secrets
`

// CarriedBy returns nil unless the cluster is adopted.
func CarriedBy(c *inventory.Cluster) *Carried {
	if !c.IsAdopted() {
		return nil
	}
	k := c.Spec.Kubeadm
	carried := &Carried{Mounts: map[string]string{PKIDir: PKIDir}}
	components := []string{"apiServer", "controllerManager", "scheduler"}
	for _, component := range components {
		for _, v := range k.ExtraVolumes(component) {
			carried.Mounts[path.Clean(v.MountPath)] = path.Clean(v.HostPath)
			if v.PathType == "File" {
				carried.Files = append(carried.Files, path.Clean(v.HostPath))
			}
		}
	}
	for _, component := range append(components, "etcd.local") {
		for _, arg := range k.ExtraArgs(component) {
			if strings.HasSuffix(arg.Name, "-dir") || strings.Contains(arg.Name, "log-") {
				continue
			}
			found := carried.Mentioned(arg.Value)
			carried.Files = append(carried.Files, found...)
			if arg.Name == "encryption-provider-config" && len(found) > 0 {
				carried.Encryption = found[0]
			}
		}
	}
	return carried
}

// Mentioned returns the host's paths for those words of a text that are paths on the pods' volumes.
func (c *Carried) Mentioned(text string) (paths []string) {
	for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return strings.ContainsRune(" \t\r\n\"',:=[]{}", r) }) {
		for mount := path.Clean(word); path.IsAbs(word) && mount != "/"; mount = path.Dir(mount) {
			if at, found := c.Mounts[mount]; found {
				paths = append(paths, path.Join(at, strings.TrimPrefix(path.Clean(word), mount)))
				break
			}
		}
	}
	return paths
}
