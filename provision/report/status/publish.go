package status

import (
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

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

// publish and facts are inverses. Status cannot embed the facts, because JSON shows them between the conclusions.
func publish(c facts.Cluster) Status {
	return Status{
		At: c.At, Quorum: c.Quorum, Endpoint: c.Endpoint, Hosts: c.Hosts, DNS: c.DNS, Addons: c.Addons, Running: c.Running,
		Leaders: c.Leaders, LeaderErr: c.LeaderErr, LinkRoundTrip: c.LinkRoundTrip, details: c.Details,
	}
}

func (st *Status) facts() *facts.Cluster {
	return &facts.Cluster{
		At: st.At, Quorum: st.Quorum, Endpoint: st.Endpoint, Hosts: st.Hosts, DNS: st.DNS, Addons: st.Addons, Running: st.Running,
		Leaders: st.Leaders, LeaderErr: st.LeaderErr, LinkRoundTrip: st.LinkRoundTrip, Details: st.details,
	}
}

func publishCause(c facts.Cause) Cause {
	return Cause{
		Kind: c.Kind, Host: c.Host, Component: c.Component, Text: c.Text, LastWords: c.LastWords, RunOn: c.RunOn, Fixes: c.Fixes,
		Command: c.Command.String(), Note: c.Note.String(), command: c.Command, note: c.Note,
	}
}
