package gatekeeper

import (
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/templates"
)

// missedVIP finds the balancers that could not take over from the others.
func (f *finder) missedVIP() {
	if e := f.change(); e != nil && e.Stage != state.EndpointMoved { // an interrupted run has yet to reach some
		return
	}
	var with bool
	var without []string
	for _, ih := range f.c.Balancers() {
		switch h := f.Hosts[ih.Name]; {
		case h.vip(f.c) == "":
		case NamesVIP(h.files[templates.KeepalivedPath], f.c.Spec.LoadBalancer.VIP):
			with = true
		default:
			without = append(without, ih.Name)
		}
	}
	if with {
		f.MissedVIP = without
	}
}

// NamesVIP reports whether keepalived's file has an address. It has two while the endpoint changes.
func NamesVIP(config []byte, vip string) bool {
	return slices.ContainsFunc(strings.Fields(string(config)), func(word string) bool {
		address, _, _ := strings.Cut(word, "/")
		return address == vip
	})
}
