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
	// hogShare is the part of the floor that a container must have beyond its request. Killing a smaller one would not help.
	hogShare = 4
	// scoreScale is what oom_score_adj counts the host's memory as.
	scoreScale = 1000
)

// podsCgroups are where the kubelet limits all pods together, with the drivers systemd and cgroupfs of cgroup v2.
var podsCgroups = []string{"sys/fs/cgroup/kubepods.slice", "sys/fs/cgroup/kubepods"}

// Hog is a container whose processes together hold more than it has requested. Sizes are in bytes.
type Hog struct {
	Cgroup string // its directory
	Name   string // of one of its processes
	PIDs   []int
	Holds  int64
	Excess int64 // beyond the request
	Left   int64 // for the host or its pods, whichever is less
}

// FindHog returns the container that is furthest above its request, or nil while the host has enough. root is its file system.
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
	all, err := containers(root, total)
	worst := &Hog{}
	for _, container := range all {
		if container.Excess > worst.Excess {
			worst = container
		}
	}
	if worst.Excess < floor/hogShare {
		return nil, err
	}
	worst.Left = left
	return worst, err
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

// containers leaves out those that are critical or guaranteed. The kubelet gives the processes of the others a positive
// oom_score_adj, which falls from scoreScale by their request's share of the host.
func containers(root fs.FS, total int64) (map[string]*Hog, error) {
	processes, err := fs.Glob(root, "proc/[0-9]*")
	found := map[string]*Hog{}
	for _, dir := range processes {
		score, _ := number(root, dir+"/oom_score_adj") // 0 if it has ended
		pid, _ := strconv.Atoi(path.Base(dir))
		if score <= 0 || pid == 0 {
			continue
		}
		cgroup := memoryCgroup(root, dir)
		if !strings.Contains(cgroup, "/kubepods") {
			continue
		}
		if found[cgroup] == nil {
			name, _ := fs.ReadFile(root, dir+"/comm")
			holds := anonymous(root, cgroup)
			found[cgroup] = &Hog{Cgroup: cgroup, Name: strings.TrimSpace(string(name)), Holds: holds, Excess: holds}
		}
		container, request := found[cgroup], total*(scoreScale-score)/scoreScale
		container.PIDs = append(container.PIDs, pid)
		container.Excess = min(container.Excess, container.Holds-request) // a process may raise its own score
	}
	return found, err
}

// memoryCgroup returns the directory that counts a process's memory, or "".
func memoryCgroup(root fs.FS, process string) string {
	text, _ := fs.ReadFile(root, process+"/cgroup") // empty if it has ended
	if _, rest, v1 := strings.Cut(string(text), ":memory:"); v1 {
		dir, _, _ := strings.Cut(rest, "\n")
		return "sys/fs/cgroup/memory" + dir
	}
	if dir, v2 := strings.CutPrefix(strings.TrimSpace(string(text)), "0::"); v2 {
		return "sys/fs/cgroup" + dir
	}
	return ""
}

// anonymous is what a kill would free. The processes' own figures would count the pages that they share many times.
func anonymous(root fs.FS, cgroup string) int64 {
	stat, _ := fs.ReadFile(root, cgroup+"/memory.stat") // empty if it has ended
	return amount(stat, "anon") + amount(stat, "rss")   // the names of cgroup v2 and v1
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
