package main

import (
	"github.com/cloudnativelabs/kube-router/v2/pkg/utils"
	corev1 "k8s.io/api/core/v1"
)

// mendIPv6Sets makes up for a fault of the pinned release, which later ones do not have. It creates
// its IPv6 sets with a prefix that its rules lack, and so enforces no policy over IPv6.
// See https://github.com/cloudnativelabs/kube-router/issues/1653.
func mendIPv6Sets(handlers map[corev1.IPFamily]utils.IPSetHandler) error {
	if handlers[corev1.IPv6Protocol] == nil {
		return nil
	}
	if all, both := handlers[corev1.IPv4Protocol].(*utils.IPSet); both {
		handlers[corev1.IPv6Protocol] = sharedSets{ipv6Sets{all}}
		return nil
	}
	own, err := utils.NewIPSet(false)
	handlers[corev1.IPv6Protocol] = ipv6Sets{own}
	return err
}

// ipv6Sets gives its sets to a handler for IPv4, which adds no prefix.
type ipv6Sets struct{ *utils.IPSet }

func (s ipv6Sets) RefreshSet(name string, entries [][]string, setType string) {
	if s.Get(name) == nil {
		s.Sets()[name] = &utils.Set{Parent: s.IPSet, Name: name, Options: []string{setType, utils.OptionTimeout, "0", "family", "inet6"}}
	}
	s.IPSet.RefreshSet(name, entries, setType)
}

// sharedSets leaves it to the controller's own handler for IPv4 to write and prune them.
type sharedSets struct{ ipv6Sets }

func (sharedSets) Save() error                 { return nil }
func (sharedSets) Restore() error              { return nil }
func (sharedSets) Sets() map[string]*utils.Set { return nil }
