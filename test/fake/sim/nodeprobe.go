package sim

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// mountsDir holds what Mount has set.
const mountsDir = "/run/mounts"

// Mount gives a directory a file system of its own, with these percentages in use.
func (h *Host) Mount(directory string, bytes, inodes int) {
	h.Put(mountsDir+directory, 0o600, fmt.Sprintf("1024 100 %d 100 %d", 100-bytes, 100-inodes))
}

// NodeProbe answers read/node_probe.sh.
func (h *Host) NodeProbe(args []string) ([]byte, error) {
	var b strings.Builder
	directories := []string{"/"}
	if _, there := h.Files[args[0]]; there {
		directories = append(directories, args[1])
	}
	for i, d := range append(directories, "/var/lib/kubelet", "/var/lib/containerd") {
		if own, there := h.Files[mountsDir+d]; there {
			fmt.Fprintf(&b, "disk=%d %s %s\n", i, own.Content, d)
		} else {
			fmt.Fprintf(&b, "disk=f 1024 40000000 %d 1000 900 %s\n", 30000000-h.Filled, d)
		}
	}
	sizes := map[string]int{}
	for name, f := range h.Files {
		if moved := movedAside.FindString(name); moved != "" {
			sizes[moved] += len(f.Content)
		}
	}
	for _, moved := range slices.Sorted(maps.Keys(sizes)) {
		fmt.Fprintf(&b, "aside=%d\t%s\n", sizes[moved]/1024+4, moved)
	}
	return []byte(b.String()), nil
}

var movedAside = regexp.MustCompile(`^(/var/lib/etcd/(restore-[^/]+|survivor)|/var/lib/ha-install/restore/[^/]+|` +
	`/(var/lib/(etcd|kubelet/pki|ha-install/before)|etc/(kubernetes|cni/net.d|haproxy|keepalived)).*?\.ha-install-[^/]+)`)
