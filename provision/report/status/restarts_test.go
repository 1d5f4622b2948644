package status

import (
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

func TestWhichRestartsAreNoAlarm(t *testing.T) {
	ago := func(minutes int) time.Time { return statusTime.Add(-time.Duration(minutes) * time.Minute) }
	booted := func(host, minutes int) func(*Status) {
		return func(st *Status) { st.Hosts[host].Uptime = units.Seconds(time.Duration(minutes) * time.Minute) }
	}
	ran := func(from, to int) func(*Status) {
		return func(st *Status) { st.Hosts[2].Operations = []facts.Span{{From: ago(from), To: ago(to)}} }
	}
	const own, master, worker = 0, 1, 3
	for _, row := range []struct {
		says        string
		beside      func(*Status)
		oom, warned bool
	}{
		{"its host booted later", booted(own, 2), false, false},
		{"its host had just booted", booted(own, 21), false, false},
		{"its host had booted long before", booted(own, 30), false, true},
		{"another master was still off", booted(master, 17), false, false},
		{"another master booted much later", booted(master, 2), false, true},
		{"a worker booted", booted(worker, 20), false, true},
		{"a verb was running", ran(25, 19), false, false},
		{"a verb had ended a minute before", ran(25, 21), false, true},
		{"a verb ran later", ran(10, 9), false, true},
		{"no verb kills for lack of memory", ran(25, 19), true, true},
		{"a verb runs now", func(st *Status) { st.Running = []facts.Running{{}} }, false, false},
		{"it is still down, and has a cause", func(st *Status) { st.Hosts[own].Scheduler = "refused" }, false, false},
	} {
		st := healthyStatus(func(st *Status) {
			st.Hosts = append(st.Hosts, facts.Host{Name: "w-1", Role: inventory.RoleWorker, SSH: facts.OK})
			st.Hosts[own].Restarts = []facts.Restart{{Component: "kube-scheduler", At: ago(20), ExitCode: 1, OutOfMemory: row.oom}}
			row.beside(st)
		})
		if warned := strings.Contains(strings.Join(st.Warnings, "\n"), "cp-1: kube-scheduler restarted 20m0s ago"); warned != row.warned {
			t.Errorf("%s: warnings %q", row.says, st.Warnings)
		}
	}
}
