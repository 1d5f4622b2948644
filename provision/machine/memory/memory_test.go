package memory_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/ha-install/ha-install/provision/machine/memory"
	"github.com/ha-install/ha-install/templates"
)

const (
	mib       = 1 << 20
	inAPod    = "0::/kubepods.slice/kubepods-burstable.slice/cri-containerd-1.scope\n"
	inAV1Pod  = "5:pids:/kubepods/besteffort/pod1/2\n4:memory:/kubepods/besteffort/pod1/2\n"
	inAUnit   = "0::/system.slice/hainstall-log.service\n"
	noRequest = 1000
	critical  = -997
)

// process holds megabytes. Its number is its place in the list, from 1 on.
type process struct {
	cgroup       string
	score, holds int
}

func hostWith(total, available int, processes ...process) fstest.MapFS {
	root := fstest.MapFS{}
	add(root, "proc/meminfo", "MemTotal:       %d kB\nMemFree:  1 kB\nMemAvailable:   %d kB\n", total<<10, available<<10)
	for i, p := range processes {
		dir := fmt.Sprint("proc/", i+1)
		add(root, dir+"/cgroup", "%s", p.cgroup)
		add(root, dir+"/comm", "leak\n")
		add(root, dir+"/oom_score_adj", "%d\n", p.score)
		add(root, dir+"/status", "Name:\tleak\nVmRSS:\t99999999 kB\nRssAnon:\t%d kB\n", p.holds<<10)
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

func TestWhichProcessEnds(t *testing.T) {
	leak, podsLimit := process{inAPod, noRequest, 3000}, fmt.Sprint(30000*mib)
	for name, row := range map[string]struct {
		root fstest.MapFS
		want int
	}{
		"a large pod stays while 512 MiB are left":      {hostWith(8000, 512, leak), 0},
		"it ends with less":                             {hostWith(8000, 511, leak), 1},
		"also with cgroup v1":                           {hostWith(8000, 511, process{inAV1Pod, noRequest, 3000}), 1},
		"a small host needs only a sixth":               {hostWith(1800, 300, process{inAPod, noRequest, 500}), 0},
		"a pod within its request stays":                {hostWith(8000, 10, process{inAPod, 500, 3999}), 0},
		"the one furthest above its request ends":       {hostWith(8000, 10, process{inAPod, 500, 4500}, process{inAPod, noRequest, 600}), 2},
		"the API server never ends, nor a pod for it":   {hostWith(8000, 10, process{inAPod, critical, 7000}, process{inAPod, noRequest, 100}), 0},
		"a process outside the pods never ends":         {hostWith(8000, 10, process{inAUnit, noRequest, 3000}), 0},
		"the pods are at their limit, and the host not": {withPods(hostWith(32000, 1500, leak), podsLimit, 29990, 400), 1},
		"their page cache counts as free":               {withPods(hostWith(32000, 9000, leak), podsLimit, 29990, 8000), 0},
		"the pods have no limit":                        {withPods(hostWith(32000, 1500, leak), "max", 29990, 400), 0},
	} {
		t.Run(name, func(t *testing.T) {
			hog, err := memory.FindHog(row.root)
			if err != nil || (hog == nil) != (row.want == 0) || hog != nil && hog.PID != row.want {
				t.Errorf("%+v, %v; want process %d", hog, err, row.want)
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
		"ExecStartPre=-/bin/sh limits.sh /run/ha-install-kubelet.env reserve processes\n": {1},
	} {
		synctest.Test(t, func(t *testing.T) {
			root := hostWith(8000, 100, process{inAPod, noRequest, 3000}, process{inAPod, noRequest, 2000})
			add(root, strings.TrimPrefix(templates.KubeletLimitsPath, "/"), "%s", dropIn)
			var killed []int
			var told []string
			kill := func(pid int) error {
				killed = append(killed, pid)
				return nil
			}
			ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second) // the first has not given its memory back yet
			defer cancel()
			memory.Keeper{Root: root, Kill: kill, Tell: func(text string) { told = append(told, text) }}.Run(ctx, func() {})
			if !slices.Equal(killed, want) || len(told) != len(want) {
				t.Errorf("with %q it killed %v, want %v; it told %q", dropIn, killed, want, told)
			}
		})
	}
}
