package main

import (
	"github.com/cloudnativelabs/kube-router/v2/pkg/utils"
	corev1 "k8s.io/api/core/v1"
)

// mendIPv6Sets makes up for a fault of the pinned release, which later ones do not have. It creates
// its IPv6 sets with a prefix that its rules lack, and so enforces no policy over IPv6.
// See https://github.com/cloudnativelabs/kube-router/issues/1653.
func mendIPv6Sets(handlers map[corev1.IPFamily]utils.IPSetHandler) {
	if all, both := handlers[corev1.IPv4Protocol].(*utils.IPSet); both && handlers[corev1.IPv6Protocol] != nil {
		handlers[corev1.IPv6Protocol] = ipv6Sets{all}
	}
}

// ipv6Sets puts its sets among those of IPv4, whose handler adds no prefix and writes and prunes them all.
type ipv6Sets struct{ *utils.IPSet }

func (s ipv6Sets) RefreshSet(name string, entries [][]string, setType string) {
	if s.Get(name) == nil {
		s.IPSet.Sets()[name] = &utils.Set{Parent: s.IPSet, Name: name, Options: []string{setType, utils.OptionTimeout, "0", "family", "inet6"}}
	}
	s.IPSet.RefreshSet(name, entries, setType)
}

func (ipv6Sets) Save() error                 { return nil }
func (ipv6Sets) Restore() error              { return nil }
func (ipv6Sets) Sets() map[string]*utils.Set { return nil }
