package status

import (
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

// The released types of this package cannot move into an internal one, so this file converts between them and the facts.
// A fact that is not published belongs in facts.Details or facts.HostDetails, and needs no line here.

// each converts a list. It keeps the difference between nil and empty, which JSON shows.
func each[From, To any](list []From, convert func(From) To) []To {
	if list == nil {
		return nil
	}
	converted := make([]To, len(list))
	for i, v := range list {
		converted[i] = convert(v)
	}
	return converted
}

func publish(c facts.Cluster) Status {
	e := c.Endpoint
	return Status{
		At: c.At, Quorum: c.Quorum, DNS: c.DNS, Addons: c.Addons, LeaderErr: c.LeaderErr, LinkRoundTrip: c.LinkRoundTrip, details: c.Details,
		Hosts:   each(c.Hosts, publishHost),
		Running: each(c.Running, func(v facts.Running) Running { return Running(v) }),
		Leaders: each(c.Leaders, func(v facts.Leader) LeaderName { return LeaderName(v) }),
		Endpoint: Endpoint{
			Address: e.Address, Backends: e.Backends, Via: e.Via, Err: e.Err, Operator: (*EndpointView)(e.Operator),
			From: each(e.From, func(v facts.EndpointView) EndpointView { return EndpointView(v) }),
		},
	}
}

func (st *Status) facts() *facts.Cluster {
	e := st.Endpoint
	return &facts.Cluster{
		At: st.At, Quorum: st.Quorum, DNS: st.DNS, Addons: st.Addons, LeaderErr: st.LeaderErr, LinkRoundTrip: st.LinkRoundTrip, Details: st.details,
		Hosts:   each(st.Hosts, HostStatus.facts),
		Running: each(st.Running, func(v Running) facts.Running { return facts.Running(v) }),
		Leaders: each(st.Leaders, func(v LeaderName) facts.Leader { return facts.Leader(v) }),
		Endpoint: facts.Endpoint{
			Address: e.Address, Backends: e.Backends, Via: e.Via, Err: e.Err, Operator: (*facts.EndpointView)(e.Operator),
			From: each(e.From, func(v EndpointView) facts.EndpointView { return facts.EndpointView(v) }),
		},
	}
}

func publishHost(h facts.Host) HostStatus {
	out := HostStatus{
		Name:              h.Name,
		Role:              h.Role,
		Zone:              h.Zone,
		Balances:          h.Balances,
		LocalBalancer:     h.LocalBalancer,
		SSH:               h.SSH,
		APIServer:         h.APIServer,
		ControllerManager: h.ControllerManager,
		Scheduler:         h.Scheduler,
		Kubelet:           h.Kubelet,
		Containerd:        h.Containerd,
		Node:              h.Node,
		Version:           h.Version,
		Pods:              h.Pods,
		NetworkPolicy:     h.NetworkPolicy,
		KubeProxy:         h.KubeProxy,
		EtcdDataGone:      h.EtcdDataGone,
		Units:             h.Units,
		HoldsVIP:          h.HoldsVIP,
		HoldsIPv6VIP:      h.HoldsIPv6VIP,
		Backend:           h.Backend,
		BackendErr:        h.BackendErr,
		Conditions:        each(h.Conditions, func(v facts.Condition) Condition { return Condition(v) }),
		StrayManifests:    h.StrayManifests,
		Unchecked:         h.Unchecked,
		BootID:            h.BootID,
		Uptime:            h.Uptime,
		Clock:             (*Clock)(h.Clock),
		Disks:             each(h.Disks, func(v facts.Disk) Disk { return Disk(v) }),
		Certificates:      each(h.Certificates, func(v facts.Expiry) Expiry { return Expiry(v) }),
		Expires:           (*Expiry)(h.Expires),
		KubeletServing:    (*Expiry)(h.KubeletServing),
		details:           h.HostDetails,
	}
	if s := h.Schedule; s != nil {
		out.Schedule = &ScheduleStatus{Timer: s.Timer, Result: s.Result, State: s.State, config: s.Config}
	}
	if r := h.Renewal; r != nil {
		out.Renewal = &Renewal{Timer: r.Timer, At: r.At, Outcome: r.Outcome, result: r.Result, err: r.Err}
	}
	return out
}

func (h HostStatus) facts() facts.Host {
	out := facts.Host{
		Name:              h.Name,
		Role:              h.Role,
		Zone:              h.Zone,
		Balances:          h.Balances,
		LocalBalancer:     h.LocalBalancer,
		SSH:               h.SSH,
		APIServer:         h.APIServer,
		ControllerManager: h.ControllerManager,
		Scheduler:         h.Scheduler,
		Kubelet:           h.Kubelet,
		Containerd:        h.Containerd,
		Node:              h.Node,
		Version:           h.Version,
		Pods:              h.Pods,
		NetworkPolicy:     h.NetworkPolicy,
		KubeProxy:         h.KubeProxy,
		EtcdDataGone:      h.EtcdDataGone,
		Units:             h.Units,
		HoldsVIP:          h.HoldsVIP,
		HoldsIPv6VIP:      h.HoldsIPv6VIP,
		Backend:           h.Backend,
		BackendErr:        h.BackendErr,
		Conditions:        each(h.Conditions, func(v Condition) facts.Condition { return facts.Condition(v) }),
		StrayManifests:    h.StrayManifests,
		Unchecked:         h.Unchecked,
		BootID:            h.BootID,
		Uptime:            h.Uptime,
		Clock:             (*facts.Clock)(h.Clock),
		Disks:             each(h.Disks, func(v Disk) facts.Disk { return facts.Disk(v) }),
		Certificates:      each(h.Certificates, func(v Expiry) facts.Expiry { return facts.Expiry(v) }),
		Expires:           (*facts.Expiry)(h.Expires),
		KubeletServing:    (*facts.Expiry)(h.KubeletServing),
		HostDetails:       h.details,
	}
	if s := h.Schedule; s != nil {
		out.Schedule = &facts.Schedule{Timer: s.Timer, Result: s.Result, State: s.State, Config: s.config}
	}
	if r := h.Renewal; r != nil {
		out.Renewal = &facts.Renewal{Timer: r.Timer, At: r.At, Outcome: r.Outcome, Result: r.result, Err: r.err}
	}
	return out
}

func publishCause(c facts.Cause) Cause {
	return Cause{
		Kind: c.Kind, Host: c.Host, Component: c.Component, Text: c.Text, LastWords: c.LastWords, RunOn: c.RunOn, Fixes: c.Fixes,
		Command: c.Command.String(), Note: c.Note.String(), command: c.Command, note: c.Note,
	}
}
