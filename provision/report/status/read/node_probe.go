package read

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

// nodeProbeScript prints the state of the file systems on which the kubelet, containerd and etcd keep data.
var nodeProbeScript = shell.Script(scripts, "read/node_probe.sh", nil)

// nodeProbe is what nodeProbeScript found.
type nodeProbe struct {
	disks      []facts.Disk
	movedAside []facts.MovedAside
}

func probeNode(ctx context.Context, h host.Reader) (nodeProbe, error) {
	out, err := h.Query(ctx, "sh", "-c", nodeProbeScript, "ha-install-node-probe", layout.EtcdManifest, kubehost.EtcdDir)
	if err != nil {
		return nodeProbe{}, err
	}
	return parseNodeProbe(string(out))
}

// parseNodeProbe lists each file system once, under its first directory. etcd's is always listed.
func parseNodeProbe(out string) (nodeProbe, error) {
	var p nodeProbe
	var readOnly []string
	listed := map[string]bool{}
	for line := range strings.Lines(out) {
		switch key, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "="); key {
		case "readonly":
			readOnly = append(readOnly, value)
		case "aside":
			if moved, ok := parseMovedAside(value); ok {
				p.movedAside = append(p.movedAside, moved)
			}
		case "disk":
			d, id, err := parseFileSystem(value)
			if err != nil {
				return p, fmt.Errorf("unexpected host output %.80q: %w", line, err)
			}
			d.ReadOnly = slices.Contains(readOnly, d.Path)
			if id = fmt.Sprint(id, d.ReadOnly); !listed[id] || d.Path == kubehost.EtcdDir {
				p.disks, listed[id] = append(p.disks, d), true
			}
		}
	}
	if len(p.disks) == 0 {
		return p, errors.New("the host lists no file system")
	}
	return p, nil
}

// parseFileSystem reads "ID BLOCKSIZE BLOCKS AVAILABLE INODES FREE PATH". Some file systems all
// have the ID 0, so the size is part of the ID that it returns.
func parseFileSystem(s string) (d facts.Disk, id string, err error) {
	var size, blocks, available, inodes, free int64
	if _, err := fmt.Sscan(s, &id, &size, &blocks, &available, &inodes, &free); err != nil {
		return d, "", err
	}
	_, path, _ := strings.Cut(s, " /")
	d = facts.Disk{Path: "/" + path, TotalBytes: blocks * size, FreeBytes: available * size}
	if blocks > 0 {
		d.Used = units.Ratio(float64(blocks-available) / float64(blocks))
	}
	if inodes > 0 { // btrfs has no fixed number
		d.InodesUsed = units.Ratio(float64(inodes-free) / float64(inodes))
	}
	return d, fmt.Sprint(id, " ", blocks), nil
}
