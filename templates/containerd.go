package templates

import (
	"fmt"

	"github.com/pelletier/go-toml/v2"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates/fields"
)

// ContainerdConfig returns config.toml in its version 3 layout (containerd 2),
// with the user's own keys laid over it. bundled are the bundle's images, if any.
func ContainerdConfig(c *inventory.Cluster, bundled ...string) ([]byte, error) {
	pause, err := pauseImage(c, bundled)
	if err != nil {
		return nil, err
	}
	if v, ok := c.Spec.Containerd["version"]; ok && fmt.Sprint(v) != "3" {
		return nil, fmt.Errorf("spec.containerd: version is %v, want 3", v)
	}
	config := fields.Merge(ownContainerdConfig(c, pause), c.Spec.Containerd)
	config["version"] = 3
	data, err := toml.Marshal(config)
	if err != nil {
		return nil, fmt.Errorf("spec.containerd: %w", err)
	}
	return data, nil
}

// EmptiedContainerdTables returns the paths of the installer's tables that spec.containerd removes
// by an empty section.
func EmptiedContainerdTables(c *inventory.Cluster) [][]string {
	return fields.Emptied(ownContainerdConfig(c, ""), c.Spec.Containerd)
}

func ownContainerdConfig(c *inventory.Cluster, pause string) map[string]any {
	type object = map[string]any
	// kubelet and containerd must agree on who owns the cgroups.
	systemd := c.Spec.Kubeadm.KubeletConfiguration["cgroupDriver"] != "cgroupfs"
	return object{
		"version": 3,
		"plugins": object{
			"io.containerd.cri.v1.images": object{
				"pinned_images": object{"sandbox": pause},
				"registry":      object{"config_path": RegistryConfigDir},
			},
			"io.containerd.cri.v1.runtime": object{
				// The kubelet collects container stats itself, so the default of one second is wasted work.
				"stats_collect_period": "10s",
				"containerd": object{
					"default_runtime_name": "runc",
					"runtimes": object{
						"runc": object{
							"runtime_type": "io.containerd.runc.v2",
							"options":      object{"SystemdCgroup": systemd},
						},
					},
				},
			},
		},
	}
}
