package memory_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/ha-install/ha-install/provision/machine/memory"
	"github.com/ha-install/ha-install/templates"
)

const (
	mib       = 1 << 20
	noRequest = 1000
	critical  = -997
)

// cgroup has the patterns of a process's file "cgroup", of its directory and of the counters there.
type cgroup struct{ membership, dir, stat string }

var (
	inAPod   = cgroup{"0::/kubepods.slice/cri-containerd-%d.scope\n", "kubepods.slice/cri-containerd-%d.scope", "anon %d\nfile 9999999999\n"}
	inAV1Pod = cgroup{"5:pids:/\n4:memory:/kubepods/pod%d\n0::/\n", "memory/kubepods/pod%d", "cache 9999999999\nrss %d\nrss_huge 9999999999\n"}
	inAUnit  = cgroup{"0::/system.slice/%d.service\n", "system.slice/%d.service", "anon %d\n"}
)

// container holds megabytes, and has a process for each score. The host's processes are numbered from 1 on.
type container struct {
	cgroup
	holds  int
	scores []int
}

func holding(holds int, place cgroup, scores ...int) container {
	return container{place, holds, scores}
}

func hostWith(total, available int, containers ...container) fstest.MapFS {
	root := fstest.MapFS{}
	add(root, "proc/meminfo", "MemTotal:       %d kB\nMemFree:  1 kB\nMemAvailable:   %d kB\n", total<<10, available<<10)
	pid := 0
	for i, c := range containers {
		add(root, "sys/fs/cgroup/"+fmt.Sprintf(c.dir, i)+"/memory.stat", c.stat, c.holds*mib)
		for _, score := range c.scores {
			pid++
			dir := fmt.Sprint("proc/", pid)
			add(root, dir+"/cgroup", c.membership, i)
			add(root, dir+"/comm", "leak\n")
			add(root, dir+"/oom_score_adj", "%d\n", score)
			add(root, dir+"/status", "RssAnon:\t%d kB\n", c.holds<<10/len(c.scores))
		}
	}
	return root
}

func add(root fstest.MapFS, name, format string, args ...any) {
	root[name] = &fstest.MapFile{Data: fmt.Appendf(nil, format, args...)}
}

func withPods(root fstest.MapFS, limit string, used, cached int) fstest.MapFS {
	const dir = "sys/fs/cgroup/kubepods.slice/"
	add(root, dir+"memory.max", "%s\n", limit)
	add(root, dir+"memory.current", "%d\n", used*mib)
	add(root, dir+"memory.stat", "anon 1\ninactive_file %d\nactive_file %d\n", cached*mib/2, cached*mib/2)
	return root
}

func TestWhichContainerEnds(t *testing.T) {
	leak, podsLimit := holding(3000, inAPod, noRequest), fmt.Sprint(30000*mib)
	small, workers := holding(600, inAPod, noRequest), slices.Repeat([]int{noRequest}, 8)
	for name, row := range map[string]struct {
		root fstest.MapFS
		want []int
	}{
		"a large pod stays while 512 MiB are left":      {hostWith(8000, 512, leak), nil},
		"it ends with less":                             {hostWith(8000, 511, leak), []int{1}},
		"also with cgroup v1":                           {hostWith(8000, 511, holding(3000, inAV1Pod, noRequest)), []int{1}},
		"a small host needs only a sixth":               {hostWith(1800, 300, holding(500, inAPod, noRequest)), nil},
		"a pod within its request stays":                {hostWith(8000, 10, holding(3999, inAPod, 500)), nil},
		"also with cgroup v1, whatever it caches":       {hostWith(8000, 10, holding(3999, inAV1Pod, 500)), nil},
		"also if a process has raised its own score":    {hostWith(8000, 10, holding(3999, inAPod, noRequest, 500, noRequest)), nil},
		"the one furthest above its request ends":       {hostWith(8000, 10, holding(4500, inAPod, 500), small), []int{2}},
		"small processes that share a leak all end":     {hostWith(8000, 10, holding(800, inAPod, workers...), small), []int{1, 2, 3, 4, 5, 6, 7, 8}},
		"the API server never ends, nor a pod for it":   {hostWith(8000, 10, holding(7000, inAPod, critical), holding(100, inAPod, noRequest)), nil},
		"a process outside the pods never ends":         {hostWith(8000, 10, holding(3000, inAUnit, noRequest)), nil},
		"the pods are at their limit, and the host not": {withPods(hostWith(32000, 1500, leak), podsLimit, 29990, 400), []int{1}},
		"their page cache counts as free":               {withPods(hostWith(32000, 9000, leak), podsLimit, 29990, 8000), nil},
		"the pods have no limit":                        {withPods(hostWith(32000, 1500, leak), "max", 29990, 400), nil},
	} {
		t.Run(name, func(t *testing.T) {
			hog, err := memory.FindHog(row.root)
			if err != nil || (hog == nil) != (row.want == nil) || hog != nil && !slices.Equal(hog.PIDs, row.want) {
				t.Errorf("%+v, %v; want the processes %v", hog, err, row.want)
			}
		})
	}
}

func TestThisKernelsFilesAreUnderstood(t *testing.T) {
	if _, err := memory.FindHog(os.DirFS("/")); err != nil {
		t.Error(err)
	}
}

func TestOnlyANodeWithOurReservationsKills(t *testing.T) {
	for dropIn, want := range map[string][]int{
		"": nil,
		"ExecStartPre=-/bin/sh limits.sh /run/ha-install-kubelet.env processes\n":         nil,
		"ExecStartPre=-/bin/sh limits.sh /run/ha-install-kubelet.env reserve processes\n": {1, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			root := hostWith(8000, 100, holding(3000, inAPod, noRequest, noRequest), holding(2000, inAPod, noRequest))
			add(root, strings.TrimPrefix(templates.KubeletLimitsPath, "/"), "%s", dropIn)
			var killed []int
			var told []string
			kill := func(pid int) error {
				killed = append(killed, pid)
				if pid == 1 { // it has just ended by itself
					return syscall.ESRCH
				}
				return nil
			}
			ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second) // the first has not given its memory back yet
			defer cancel()
			memory.Keeper{Root: root, Kill: kill, Tell: func(text string) { told = append(told, text) }}.Run(ctx, func() {})
			if !slices.Equal(killed, want) || len(told) != min(1, len(want)) {
				t.Errorf("with %q it killed %v, want %v; it told %q", dropIn, killed, want, told)
			}
		})
	}
}
