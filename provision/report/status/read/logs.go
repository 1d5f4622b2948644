package read

import (
	"context"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/run/session"
)

// logReader reads the logs of the hosts on which a check has failed. It starts at the first
// failure, because other checks of such a host may wait until the time is up.
type logReader struct {
	session *session.Session
	mu      sync.Mutex
	hosts   map[string]*facts.Logs
	reads   sync.WaitGroup
	ctx     context.Context // of the whole round: a read outlasts the check that asked for it
}

// request starts to read a host's logs, unless that has been done.
func (r *logReader) request(ih inventory.Host) {
	h, err := r.session.Host(ih.Name)
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil || r.hosts[ih.Name] != nil {
		return
	}
	logs := &facts.Logs{}
	r.hosts[ih.Name] = logs
	r.reads.Go(func() { logs.Findings, logs.Err = diagnose.Read(r.ctx, h, componentsOf(r.session.Cluster, ih)...) })
}

// state returns the text of a check's result, and has the logs read if it failed.
func (r *logReader) state(ih inventory.Host, err error) string {
	if err != nil {
		r.request(ih)
	}
	return facts.StatusText(err)
}

// finish reads the logs of the other hosts that turned out to be unhealthy, and adds all to st.
func (r *logReader) finish(st *facts.Cluster) {
	for i, ih := range r.session.Cluster.Spec.Hosts {
		if h := st.Hosts[i]; h.SSH == facts.OK && st.HasSymptoms(h) {
			r.request(ih)
		}
	}
	r.requestReasons(st)
	r.reads.Wait()
	for i := range st.Hosts {
		if logs := r.hosts[st.Hosts[i].Name]; logs != nil {
			st.Hosts[i].Logs = *logs
			confirmUnitRestarts(&st.Hosts[i])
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
