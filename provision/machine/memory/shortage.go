package memory

import (
	"errors"
	"io/fs"
	"path"
	"strconv"
	"strings"
)

const (
	// largestFloor holds the code that a master's programs run. A small host keeps a part of its memory instead.
	largestFloor = 512 << 20
	floorShare   = 6
	// hogShare is the part of the floor that a process must have beyond its request. Killing a smaller one would not help.
	hogShare = 4
	// scoreScale is what oom_score_adj counts the host's memory as.
	scoreScale = 1000
)

// podsCgroups are where the kubelet limits all pods together, with the drivers systemd and cgroupfs of cgroup v2.
var podsCgroups = []string{"sys/fs/cgroup/kubepods.slice", "sys/fs/cgroup/kubepods"}

// Hog is a pod's process that holds more than its container has requested. Sizes are in bytes.
type Hog struct {
	PID          int
	Name, Cgroup string
	Holds        int64
	Excess       int64 // beyond the request
	Left         int64 // for the host or its pods, whichever is less
}

// FindHog returns the process that is furthest above its request, or nil while the host has enough. root is its file system.
func FindHog(root fs.FS) (*Hog, error) {
	info, err := fs.ReadFile(root, "proc/meminfo")
	if err != nil {
		return nil, err
	}
	total, left := amount(info, "MemTotal:"), amount(info, "MemAvailable:")
	if total == 0 {
		return nil, errors.New("/proc/meminfo has no MemTotal")
	}
	for _, dir := range podsCgroups {
		if room, limited := leftIn(root, dir); limited {
			left = min(left, room)
		}
	}
	floor := min(largestFloor, total/floorShare)
	if left >= floor {
		return nil, nil
	}
	processes, err := fs.Glob(root, "proc/[0-9]*")
	var worst Hog
	for _, dir := range processes {
		if p := podsProcess(root, dir, total); p.Excess > worst.Excess {
			worst = p
		}
	}
	if worst.Excess < floor/hogShare {
		return nil, err
	}
	worst.Left = left
	return &worst, err
}

// leftIn counts a cgroup's page cache as free, as MemAvailable does.
func leftIn(root fs.FS, dir string) (left int64, limited bool) {
	limit, err := number(root, dir+"/memory.max")
	if err != nil { // it is missing, or says "max"
		return 0, false
	}
	used, usedErr := number(root, dir+"/memory.current")
	stat, statErr := fs.ReadFile(root, dir+"/memory.stat")
	reclaimable := amount(stat, "active_file") + amount(stat, "inactive_file") + amount(stat, "slab_reclaimable")
	return limit - used + reclaimable, errors.Join(usedErr, statErr) == nil
}

// podsProcess is empty for a process that is gone, is no pod's, or is critical or guaranteed. The kubelet gives the
// others a positive oom_score_adj, which falls from scoreScale by their request's share of the host.
func podsProcess(root fs.FS, dir string, total int64) Hog {
	score, err := number(root, dir+"/oom_score_adj")
	if err != nil || score <= 0 {
		return Hog{}
	}
	cgroups, _ := fs.ReadFile(root, dir+"/cgroup") // these are empty if it has ended
	status, _ := fs.ReadFile(root, dir+"/status")
	_, cgroup, inPod := strings.Cut(string(cgroups), "kubepods")
	pid, err := strconv.Atoi(path.Base(dir))
	if !inPod || err != nil {
		return Hog{}
	}
	cgroup, _, _ = strings.Cut(cgroup, "\n")
	name, _ := fs.ReadFile(root, dir+"/comm")
	holds, request := amount(status, "RssAnon:"), total*(scoreScale-score)/scoreScale
	return Hog{PID: pid, Name: strings.TrimSpace(string(name)), Cgroup: "kubepods" + cgroup, Holds: holds, Excess: holds - request}
}

func number(root fs.FS, file string) (int64, error) {
	text, err := fs.ReadFile(root, file)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
}

// amount returns the bytes of a line "KEY N" or "KEY N kB", or 0.
func amount(text []byte, key string) int64 {
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 1 && fields[0] == key {
			n, _ := strconv.ParseInt(fields[1], 10, 64) // the kernel writes a number
			if len(fields) > 2 {
				return n << 10
			}
			return n
		}
	}
	return 0
}
