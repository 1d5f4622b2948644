package preflight

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/diskspace"
	"github.com/ha-install/ha-install/provision/machine/hostfacts"
)

// diskRequirement is what must be free under a path before an install.
type diskRequirement struct {
	path   string
	mb     int64
	inodes int64
}

// diskRequirements returns the space that a role requires: each image twice in containerd
// (content and unpacked), etcd's growth, and logs on the root file system.
func diskRequirements(c *inventory.Cluster, role inventory.Role) []diskRequirement {
	switch role {
	case inventory.RoleControlPlane:
		return []diskRequirement{{"/", 300, 1000}, {etcdDir(c), 1024, 100}, {"/var/lib/containerd", 2500, 20000},
			{"/var/lib/kubelet", 500, 2000}, {"/etc/kubernetes", 50, 100}}
	case inventory.RoleWorker:
		return []diskRequirement{{"/", 300, 1000}, {"/var/lib/containerd", 2500, 20000}, {"/var/lib/kubelet", 500, 2000}, {"/etc/kubernetes", 50, 100}}
	default:
		return []diskRequirement{{"/", 300, 1000}}
	}
}

// StagingMB is the free space required in each directory of a running host.
// Replacing its control plane components stages the new files beside the old ones.
const StagingMB = 32

// The kubelet evicts pods below 10 % free (nodefs.available) and 15 % (imagefs.available). Above
// 85 % used it deletes unused images, including those just imported for the next step.
const imageFloorPercent = 15

// fileSystemDemand is a file system and the summed requirements of its directories.
type fileSystemDemand struct {
	disk       hostfacts.Disk
	paths      []string
	mb, inodes int64
	// repairsMB is what the repairs of a new master's database need beyond mb.
	repairsMB int64
}

// demandByFileSystem groups the requirements by file system. A host of this cluster needs less, because
// most files are already there. A path missing from df's output is an error.
func demandByFileSystem(s checkedHost) ([]*fileSystemDemand, error) {
	var list []*fileSystemDemand
	at := map[string]*fileSystemDemand{}
	for _, n := range diskRequirements(s.cluster, s.host.Role) {
		i := slices.IndexFunc(s.facts.Disks, func(d hostfacts.Disk) bool { return d.Path == n.path })
		if i < 0 {
			return nil, fmt.Errorf("df did not report %s", n.path)
		}
		d := s.facts.Disks[i]
		l := at[d.Mount]
		if l == nil {
			l = &fileSystemDemand{disk: d}
			at[d.Mount] = l
			list = append(list, l)
		}
		if s.ours() {
			n.mb, n.inodes = max(n.mb/10, StagingMB), n.inodes/10
		}
		if n.path == etcdDir(s.cluster) && s.is(inventory.RoleControlPlane) {
			if database := databaseToReceive(s); database > 0 {
				n.path += " with its database of " + units.Bytes(database)
				n.mb = max(n.mb, megabytes(diskspace.ForJoin(database)))
				l.repairsMB = max(megabytes(diskspace.ForNewMaster(database))-n.mb, 0)
			}
		}
		l.paths, l.mb, l.inodes = append(l.paths, n.path), l.mb+n.mb, l.inodes+n.inodes
	}
	return list, nil
}

// databaseToReceive is 0 unless the master has yet to join a running cluster. The data of a host that
// is replaced in place is moved aside, and frees nothing.
func databaseToReceive(s checkedHost) int64 {
	member := slices.Contains(s.facts.Files, etcdDir(s.cluster)+"/member")
	if s.opt.Database == nil || member && !slices.Contains(s.opt.Replaced, s.host.Name) {
		return 0
	}
	return s.opt.Database()
}

// megabytes rounds up to df's unit.
func megabytes(bytes int64) int64 { return (bytes + 1<<20 - 1) >> 20 }

func decideDisk(s checkedHost) []verdict {
	list, err := demandByFileSystem(s)
	if err != nil {
		return fail(err.Error(), "a file system with free space", "run df on the host")
	}
	var out []verdict
	const fix = "free space, or mount a larger disk"
	for _, l := range list {
		seen := fmt.Sprintf("%d MB free of %d on %s", l.disk.AvailMB, l.disk.SizeMB, l.disk.Mount)
		switch {
		case l.disk.AvailMB < l.mb:
			out = append(out, fail(seen, fmt.Sprintf("%d MB for %s", l.mb, strings.Join(l.paths, ", ")), fix)...)
		case l.disk.AvailMB < l.mb+l.repairsMB:
			out = append(out, warn(seen, fmt.Sprintf("%d MB: with less, this master can join, but a restore refuses it", l.mb+l.repairsMB), fix)...)
		case s.node() && l.disk.AvailMB*100 < l.disk.SizeMB*imageFloorPercent:
			out = append(out, warn(seen, fmt.Sprintf("%d %% free: with less, the kubelet evicts pods and deletes images", imageFloorPercent), fix)...)
		default:
			out = append(out, ok("%s", seen)...)
		}
	}
	return out
}

// inodesFloorPercent is where the kubelet evicts (nodefs.inodesFree).
const inodesFloorPercent = 5

func decideInodes(s checkedHost) []verdict {
	list, err := demandByFileSystem(s)
	if err != nil {
		return nil // the Disk check reports it
	}
	var out []verdict
	for _, l := range list {
		d := l.disk
		seen := fmt.Sprintf("%d inodes free of %d on %s", d.InodesFree, d.Inodes, d.Mount)
		switch {
		case d.Inodes == 0: // no fixed number
		case d.InodesFree < l.inodes:
			out = append(out, fail(seen, fmt.Sprintf("%d for %s", l.inodes, strings.Join(l.paths, ", ")),
				"remove small files, or recreate the file system")...)
		case s.node() && d.InodesFree*100 < d.Inodes*inodesFloorPercent:
			out = append(out, warn(seen, fmt.Sprintf("%d %% free", inodesFloorPercent), "remove small files")...)
		}
	}
	if len(out) == 0 {
		return ok("enough")
	}
	return out
}
