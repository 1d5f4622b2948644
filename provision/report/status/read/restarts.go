package read

import (
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

// podRestarts collects the restarts of our own pods, from the lists that other checks have fetched.
type podRestarts struct {
	mu     sync.Mutex
	byNode map[string][]facts.Restart // At is by the node's clock
}

func (r *podRestarts) note(component string, p *corev1.Pod) {
	container, end := kube.LastEnd(p)
	if end == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.byNode[p.Spec.NodeName] = append(r.byNode[p.Spec.NodeName], facts.Restart{
		Component: component, At: end.FinishedAt.Time, ExitCode: int(end.ExitCode),
		OutOfMemory: end.Reason == "OOMKilled", MemoryLimit: memoryLimit(p.Spec, container),
	})
}

func memoryLimit(spec corev1.PodSpec, container string) int64 {
	for _, c := range spec.Containers {
		if c.Name == container {
			return c.Resources.Limits.Memory().Value()
		}
	}
	return 0
}

// addTo first adds the pods that the API state has. Anybody can give a pod the labels of a static one, but not its name.
func (r *podRestarts) addTo(st *facts.Cluster, a apiState) {
	for i, p := range a.static {
		if component := p.Labels["component"]; diagnose.Component(component).IsPod() && p.Name == component+"-"+p.Spec.NodeName {
			r.note(component, &a.static[i])
		}
	}
	daemons := map[string]map[string]*corev1.Pod{kube.KubeProxy: a.proxies, "the network policy pod": a.firewalls}
	if a.dns != nil {
		daemons["the DNS pod"] = a.dns.Pods()
	}
	for component, pods := range daemons {
		for _, p := range pods {
			r.note(component, p)
		}
	}
	for i := range st.Hosts {
		h := &st.Hosts[i]
		for _, restart := range r.byNode[h.Name] {
			restart.At = h.FromHost(restart.At)
			h.Restarts = append(h.Restarts, restart)
		}
	}
}

// addUnitRestarts takes only those by systemd itself, which counts none that a verb or a person has asked for.
func (c *hostChecks) addUnitRestarts() {
	for name, u := range c.units {
		if u.Restarts > 0 && u.Active && !c.kernelBooted.IsZero() {
			c.st.Restarts = append(c.st.Restarts, facts.Restart{Component: name, At: c.kernelBooted.Add(u.Changed)})
		}
	}
}

// requestReasons reads the logs that explain unplanned restarts. Any master's disk may be the reason for a static pod's.
func (r *logReader) requestReasons(st *facts.Cluster) {
	for i, ih := range r.session.Cluster.Spec.Hosts {
		for _, restart := range st.UnplannedRestarts(st.Hosts[i]) {
			switch component := diagnose.Component(restart.Component); {
			case restart.OutOfMemory:
			case component.IsPod():
				for _, master := range r.session.Cluster.ControlPlanes() {
					r.request(master)
				}
			case slices.Contains(facts.AllComponents, component):
				r.request(ih)
			}
		}
	}
}

// confirmUnitRestarts goes by the journal, where that was read: a reload changes the state of a unit too.
func confirmUnitRestarts(h *facts.Host) {
	var confirmed []facts.Restart
	for _, restart := range h.Restarts {
		if f := h.Finding(diagnose.Component(restart.Component)); f.Component != "" && !f.Component.IsPod() {
			if f.LastEnd == nil {
				continue
			}
			restart.At = h.FromHost(f.LastEnd.At)
		}
		confirmed = append(confirmed, restart)
	}
	h.Restarts = confirmed
}
