package status

import (
	"context"
	"slices"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/internal/diagnose"
	"github.com/ha-install/ha-install/provision/session"
)

// LastWordsScript prints the end of the logs of the components that its arguments name.
var LastWordsScript = diagnose.Script

// logReader reads the logs of the hosts on which a check has failed. It starts at the first
// failure, because other checks of such a host may wait until the time is up.
type logReader struct {
	session *session.Session
	mu      sync.Mutex
	hosts   map[string]*hostLogs
	reads   sync.WaitGroup
	ctx     context.Context // of the whole round: a read outlasts the check that asked for it
}

type hostLogs struct {
	findings []diagnose.Finding
	err      error
}

// request starts to read a host's logs, unless that has been done.
func (r *logReader) request(ih inventory.Host) {
	h, err := r.session.Host(ih.Name)
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil || r.hosts[ih.Name] != nil {
		return
	}
	logs := &hostLogs{}
	r.hosts[ih.Name] = logs
	r.reads.Go(func() { logs.findings, logs.err = diagnose.Read(r.ctx, h, componentsOf(r.session.Cluster, ih)...) })
}

// state returns the text of a check's result, and has the logs read if it failed.
func (r *logReader) state(ih inventory.Host, err error) string {
	if err != nil {
		r.request(ih)
	}
	return statusText(err)
}

// finish reads the logs of the other hosts that turned out to be unhealthy, and adds all to st.
func (r *logReader) finish(st *Status) {
	for i, ih := range r.session.Cluster.Spec.Hosts {
		if h := st.Hosts[i]; h.SSH == OK && st.hasSymptoms(h) {
			r.request(ih)
		}
	}
	r.reads.Wait()
	for i := range st.Hosts {
		if logs := r.hosts[st.Hosts[i].Name]; logs != nil {
			st.Hosts[i].logs = *logs
		}
	}
}

// componentsOf lists what a host runs. A component stands after those that it needs.
func componentsOf(c *inventory.Cluster, ih inventory.Host) (all []diagnose.Component) {
	if ih.Role != inventory.RoleLoadBalancer {
		all = append(all, diagnose.Containerd, diagnose.Kubelet)
	}
	if ih.Role == inventory.RoleControlPlane {
		all = append(all, diagnose.ControlPlane...)
	}
	if c.RunsHAProxy(ih) {
		all = append(all, diagnose.HAProxy)
	}
	if c.Balances(ih) {
		all = append(all, diagnose.Keepalived)
	}
	return all
}

var allComponents = slices.Concat([]diagnose.Component{diagnose.Containerd, diagnose.Kubelet}, diagnose.ControlPlane, []diagnose.Component{diagnose.HAProxy, diagnose.Keepalived})

func (st *Status) hasSymptoms(h HostStatus) bool {
	return slices.ContainsFunc(allComponents, func(c diagnose.Component) bool { return st.symptom(h, c) != "" })
}

// symptom returns what the checks found wrong with a component, or "".
func (st *Status) symptom(h HostStatus, c diagnose.Component) string {
	state := h.Units[string(c)]
	switch c {
	case diagnose.Containerd:
		state = h.Containerd
	case diagnose.Kubelet:
		if state = h.Kubelet; state == OK && h.Node != nodeReady {
			state = h.Node
		}
	case diagnose.Etcd:
		if m, listed := st.member(h.Name); listed && !m.Healthy {
			state = "its member is " + string(m.State)
		}
	case diagnose.APIServer:
		state = h.APIServer
	case diagnose.ControllerManager:
		state = h.ControllerManager
	case diagnose.Scheduler:
		state = h.Scheduler
	}
	if state == OK {
		return ""
	}
	return state
}
