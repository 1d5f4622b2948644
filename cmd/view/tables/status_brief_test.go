package tables

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/test/helper/golden"
)

func shownAs(t *testing.T, st status.Status, view StatusView) string {
	t.Helper()
	var out strings.Builder
	view.out = &out
	if err := view.Show(st); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestAHealthyStatusFitsOneScreen(t *testing.T) {
	small := threeRounds()[0]
	large := small
	large.Hosts = slices.Clone(small.Hosts)
	for i := range 200 {
		large.Hosts = append(large.Hosts, facts.Host{Name: fmt.Sprint("w-", i+2), Role: inventory.RoleWorker, Version: "v1.36.3"})
		large.Warnings = append(large.Warnings, fmt.Sprintf("w-%d: kind %d of %s", i+2, i%50, strings.Repeat("a long warning ", 9)))
	}
	large.Hosts[77].Disks = []facts.Disk{{Path: "/var/lib/kubelet", Used: 0.83}}
	var all string
	for _, st := range []status.Status{small, large} {
		text := shownAs(t, st, StatusView{brief: true})
		lines := strings.Split(text, "\n") // the last is the prompt's
		if len(lines) > 24 || slices.ContainsFunc(lines, func(l string) bool { return len(l) > 100 }) {
			t.Errorf("it does not fit 100 columns and 24 rows:\n%s", text)
		}
		all += text + "\n"
	}
	golden.Check(t, "status-brief.txt", []byte(all))
}

func TestOnlyAStatusOnATerminalIsBrief(t *testing.T) {
	healthy := threeRounds()[0]
	sick := healthy
	sick.State = quorum.Degraded
	wide := StatusView{brief: true}
	wide.Widen()
	for name, text := range map[string]string{
		"in a pipe": shownAs(t, healthy, *NewStatusView(&strings.Builder{}, false, false)),
		"-o wide":   shownAs(t, healthy, wide),
		"degraded":  shownAs(t, sick, wide),
	} {
		if !strings.Contains(text, "QUORUM  ") || !strings.Contains(text, "OPERATION") {
			t.Errorf("%s:\n%s", name, text)
		}
	}
}
