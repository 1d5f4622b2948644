package declared

import (
	"bytes"
	"slices"

	"github.com/ha-install/ha-install/templates"
)

// NoDropIns is the first line of containerd's configuration. Without it, a file that another program has
// left in /etc/containerd/conf.d would override the inventory, or keep containerd from starting.
const NoDropIns = "imports = []\n"

// HasNoDropIns reports whether a configuration begins with NoDropIns.
func HasNoDropIns(config []byte) bool { return bytes.HasPrefix(config, []byte(NoDropIns)) }

// shutOutDropIns adds NoDropIns to containerd's configuration, unless the inventory has its own imports.
func (h Host) shutOutDropIns(files []templates.File) {
	if h.Cluster.For(h.Host).Spec.Containerd["imports"] != nil {
		return
	}
	for i, f := range files {
		if f.Path == templates.ContainerdConfigPath {
			files[i].Content = slices.Concat([]byte(NoDropIns), f.Content)
		}
	}
}
