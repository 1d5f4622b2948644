package facts

import (
	"slices"

	"github.com/ha-install/ha-install/provision/machine/diagnose"
)

// AllComponents lists each component after those that it needs.
var AllComponents = slices.Concat([]diagnose.Component{diagnose.Containerd, diagnose.Kubelet}, diagnose.ControlPlane, []diagnose.Component{diagnose.HAProxy, diagnose.Keepalived})

// HasSymptoms reports whether any component of the host has one.
func (st *Cluster) HasSymptoms(h Host) bool {
	return slices.ContainsFunc(AllComponents, func(c diagnose.Component) bool { return st.Symptom(h, c) != "" })
}

// Symptom returns what the checks found wrong with a component, or "".
func (st *Cluster) Symptom(h Host, c diagnose.Component) string {
	state := h.Units[string(c)]
	switch c {
	case diagnose.Containerd:
		state = h.Containerd
	case diagnose.Kubelet:
		if state = h.Kubelet; state == OK && h.Node != NodeReady {
			state = h.Node
		}
	case diagnose.Etcd:
		if m, listed := st.Member(h.Name); listed && !m.Healthy {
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
