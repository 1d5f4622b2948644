package status

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/provision/report/status/facts"
)

// Since returns the changes from before to st, in report order. It ignores numbers that
// change constantly.
func (st Status) Since(before Status) []Change {
	was, now := before.trackedValues(), st.trackedValues()
	old := map[string]string{}
	for _, w := range was {
		old[w.what] = w.is
	}
	var changes []Change
	for _, w := range now {
		if from := old[w.what]; from != w.is {
			changes = append(changes, Change{w.what, from, w.is})
		}
	}
	for _, w := range was {
		if !slices.ContainsFunc(now, func(n statusValue) bool { return n.what == w.what }) && w.is != "" {
			changes = append(changes, Change{w.what, w.is, ""})
		}
	}
	return changes
}

// statusValue is one named status value that is compared between reports.
type statusValue struct{ what, is string }

func (st Status) trackedValues() []statusValue {
	w := []statusValue{
		{"status", string(st.State)}, {"quorum", string(st.Quorum.State)}, {"leader", st.Quorum.LeaderName},
		{"term", strconv.FormatUint(st.Quorum.Term, 10)},
	}
	for _, m := range st.Quorum.Members {
		w = append(w, statusValue{m.Name + " etcd", string(m.State)}, statusValue{m.Name + " etcd role", string(m.Role)})
	}
	for _, a := range st.Quorum.Alarms {
		w = append(w, statusValue{a.Kind + " alarm of " + a.Member.String(), "raised"})
	}
	for _, h := range st.Hosts {
		for _, part := range []statusValue{
			{"ssh", h.SSH}, {"apiserver", h.APIServer}, {"controller-manager", h.ControllerManager}, {"scheduler", h.Scheduler},
			{"containerd", h.Containerd}, {"kubelet", h.Kubelet}, {"node", h.Node},
		} {
			w = append(w, statusValue{h.Name + " " + part.what, coarseState(part.is)})
		}
		for _, unit := range slices.Sorted(maps.Keys(h.Units)) {
			w = append(w, statusValue{h.Name + " " + unit, coarseState(h.Units[unit])})
		}
		if h.Backend != nil {
			for _, server := range h.Backend.Servers {
				w = append(w, statusValue{h.Name + " backend " + server.Name, string(server.State)})
			}
		}
		if h.HoldsVIP {
			w = append(w, statusValue{h.Name + " VIP", "holds it"})
		}
		if h.SSH == facts.OK {
			w = append(w, statusValue{h.Name + " boot", h.BootID})
		}
	}
	for _, r := range st.Running {
		w = append(w, statusValue{r.Command + " by " + r.Operator, "running"})
	}
	for _, l := range st.Leaders {
		w = append(w, statusValue{l.Component + " leader", l.Node})
	}
	return append(w, statusValue{"endpoint", strings.Join(st.Endpoint.Backends, ", ")})
}

// coarseState reduces any error to "down", because error texts vary between reports.
func coarseState(state string) string {
	switch state {
	case "", facts.OK, "Ready":
		return state
	}
	return "down"
}
