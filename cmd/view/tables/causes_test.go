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

// withoutMasters is the cluster after these masters have lost power.
func withoutMasters(state quorum.State, names ...string) status.Status {
	st := statusOfThree()
	healthy := 3 - len(names)
	if !state.HasQuorum() {
		healthy = 0
	}
	st.Quorum.State, st.Quorum.Numbers = state, quorum.Numbers{Voters: 3, Quorum: 2, Healthy: healthy, CanLose: healthy - 2}
	for i := range st.Quorum.Members {
		m, h := &st.Quorum.Members[i], &st.Hosts[2+i]
		m.Host, h.Files.Marker.Established = m.Name, true
		switch {
		case slices.Contains(names, m.Name):
			m.State, m.Healthy = quorum.MemberDead, false
			*h = facts.Host{Name: m.Name, Role: inventory.RoleControlPlane, SSH: m.Name + ": connection timed out"}
		case !state.HasQuorum():
			m.State, m.Healthy, h.APIServer = quorum.MemberIsolated, false, "etcd failed"
		}
	}
	st.Endpoint.Err = "connection refused"
	st.Evaluate()
	return st.WithInventory("prod.yaml")
}

func TestTheFirstTenLinesAreTheAnswer(t *testing.T) {
	rack := statusOfThree()
	for i := range 40 {
		rack.Hosts = append(rack.Hosts, facts.Host{Name: fmt.Sprint("w-", i+2), Role: inventory.RoleWorker, SSH: "timeout"})
	}
	rack.Hosts[5].Kubelet = "PLEG is not healthy"
	rack.Evaluate()
	wordy := threeRounds()[1]
	wordy.Causes[0].Text += strings.Repeat(", and more", 90)
	wordy.Causes[0].LastWords = strings.Repeat("last words ", 50)
	var all string
	for _, st := range []status.Status{
		withoutMasters(quorum.NoQuorum, "cp-2", "cp-3"), withoutMasters(quorum.Degraded, "cp-3"), rack.WithInventory("prod.yaml"), wordy,
	} {
		text := shownAs(t, st, StatusView{brief: true})
		all += text + "\n----\n"
		for _, output := range []string{text, shownAs(t, st, StatusView{})} {
			lines := strings.Split(output+strings.Repeat("\n", answerLines), "\n")[:answerLines]
			pasted := slices.ContainsFunc(lines, func(l string) bool { return strings.HasSuffix(l, ": "+st.Causes[0].Command) })
			if !strings.HasPrefix(lines[0], string(st.State)+"  ") || !pasted {
				t.Errorf("the verdict or the command comes late:\n%s", output)
			}
		}
		tooWide := func(l string) bool {
			return len(l) > briefColumns && !strings.HasPrefix(strings.TrimSpace(l), "ha-install ")
		}
		if lines := strings.Split(text, "\n"); len(lines) > 24 || slices.ContainsFunc(lines, tooWide) {
			t.Errorf("it does not fit 100 columns and 24 rows:\n%s", text)
		}
	}
	golden.Check(t, "status-answer.txt", []byte(all))
}

func TestLostQuorumIsTheCause(t *testing.T) {
	st := withoutMasters(quorum.NoQuorum, "cp-2", "cp-3")
	if c := st.Causes[0]; c.Kind != "no-quorum" || c.Command != "ha-install recover --plan prod.yaml" {
		t.Errorf("the first cause is %+v", c)
	}
	for _, d := range st.Operations {
		if d.Allowed != (d.Op.Kind == quorum.OpSnapshot) {
			t.Errorf("%s: allowed is %t", d.Op, d.Allowed)
		}
	}
}

func TestWarningsAreOrderedByHarmAndShareLines(t *testing.T) {
	st := statusOfThree()
	for i, took := range []string{"1.2s", "130ms", "250ms"} {
		text := fmt.Sprintf("cp-%d: a linearizable read took %s (warns above 100ms)", i+1, took)
		st.Quorum.Warnings, st.Quorum.Crossed = append(st.Quorum.Warnings, text), append(st.Quorum.Crossed, quorum.Crossing{Warn: 0.1, Text: text})
	}
	st.Hosts[2].Outdated = []string{"kube-scheduler runs with other flags than its manifest has"}
	st.Hosts[2].Schedule = &facts.Schedule{Timer: "inactive"}
	st.Hosts[3].Disks, st.Hosts[5].Disks = []facts.Disk{{Path: "/", Used: 0.91}}, []facts.Disk{{Path: "/", Used: 0.86}}
	st.Evaluate()
	golden.Check(t, "status-warnings.txt", []byte(shownAs(t, st, StatusView{brief: true})))
}
