package fidelity

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/hostfacts"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	_ "github.com/ha-install/ha-install/provision/workflow/reboot" // for its scripts
)

var componentState = regexp.MustCompile(`(?m)^(component|installed|alive|LoadState|ActiveState)=.*`)

func logsAreFound() Claim {
	return Claim{"a running static pod is found by its log, and a unit that is not installed says so", nil, func(ctx context.Context, s *Scene) string {
		out, end := s.query(ctx, "sh", "-c", shell.Text("diagnose/last_words.sh"), "sh", "pod=etcd", "pod=kube-scheduler", "pod=none", "unit=kubelet", "unit=keepalived")
		return strings.Join(append(componentState.FindAllString(out, -1), end), " ")
	}, "component=etcd installed=yes alive=yes component=kube-scheduler installed=yes alive=yes component=none " +
		"component=kubelet LoadState=loaded ActiveState=active component=keepalived LoadState=not-found ActiveState=inactive done"}
}

var nodeState = regexp.MustCompile(`(?m)^(?:(readonly=.*)|disk=[0-9a-f]+(?: [0-9]+){5} (/|/var/lib/[a-z]+)|aside=[0-9]+\t(.*/fidelity.*))$`)

func dataDirectoriesAreFound() Claim {
	return Claim{"a master lists the file systems of its data directories, and what was moved aside", nil, func(ctx context.Context, s *Scene) string {
		const moved = "/etc/cni/net.d/fidelity.ha-install-1"
		if _, err := s.Host.Upload(ctx, host.File{Path: moved, Mode: 0o600, Content: []byte("old")}); err != nil {
			return seen(err)
		}
		out, end := s.query(ctx, "sh", "-c", shell.Text("read/node_probe.sh"), "sh", layout.EtcdManifest, "/var/lib/etcd")
		var all []string
		for _, m := range nodeState.FindAllStringSubmatch(out, -1) {
			all = append(all, m[1]+m[2]+m[3])
		}
		_, err := s.Host.Run(ctx, host.Command{Argv: []string{"rm", "-f", moved}})
		return strings.Join(append(all, end, seen(err)), " ")
	}, "/ /var/lib/etcd /var/lib/kubelet /var/lib/containerd /etc/cni/net.d/fidelity.ha-install-1 done done"}
}

var clockLines = regexp.MustCompile(`(?m)^(clock_begin|clock_end|memory|journal)=[0-9]`)

func aHostTellsItsTimes() Claim {
	return Claim{"a master tells its clock, its memory and its operations", []string{"date"}, func(ctx context.Context, s *Scene) string {
		first, began := s.query(ctx, "sh", "-c", shell.Text("read/host_probe.sh"), "sh", "journals="+host.JournalDir)
		last, ended := s.query(ctx, "date", "+clock_end=%s.%N")
		var keys []string
		for _, m := range clockLines.FindAllStringSubmatch(first+"\n"+last, -1) {
			keys = append(keys, m[1])
		}
		return strings.Join(append(slices.Compact(keys), began, ended), " ")
	}, "clock_begin memory journal clock_end done done"}
}

func nothingStandsInTheWayOfABoot() Claim {
	return Claim{"no program blocks a shutdown, and only swap in fstab would spoil the next boot", nil, func(ctx context.Context, s *Scene) string {
		blocking, end := s.query(ctx, "sh", "-c", shell.Text("reboot/list_inhibitors.sh"), "sh")
		before, err := hostfacts.ReadNextBoot(ctx, s.Host, "", false)
		fstab, _ := s.Host.ReadFile(ctx, "/etc/fstab") // a simulated host has none
		_, added := s.Host.Upload(ctx, host.File{Path: "/etc/fstab", Mode: 0o644, Content: append(slices.Clone(fstab), "\n/swap.img none swap sw 0 0\n"...)})
		after, failed := hostfacts.ReadNextBoot(ctx, s.Host, "", false)
		_, removed := s.Host.Upload(ctx, host.File{Path: "/etc/fstab", Mode: 0o644, Content: append(fstab, '\n')})
		return fmt.Sprintf("%q %s %q %q %s", blocking, end, before.SwapAtBoot, after.SwapAtBoot, seen(errors.Join(err, added, failed, removed)))
	}, `"" done [] ["/swap.img in /etc/fstab"] done`}
}

// unitStates leaves out the counts and times, which differ from run to run.
func unitStates(units []system.Unit) (states [][3]bool) {
	for _, u := range units {
		states = append(states, [3]bool{u.Active, u.Disabled, u.Missing})
	}
	return states
}
