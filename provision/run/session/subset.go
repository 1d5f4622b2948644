package session

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
)

var errLost = errors.New("not contacted: declared lost")

// Only returns a session of the hosts that match keep. It shares the connections, and the
// lock if s already holds it. It ends with the workflow; do not close it. It recognises the
// etcd members of the lost hosts but never contacts them.
func (s *Session) Only(keep func(inventory.Host) bool, lost ...inventory.Host) *Session {
	subset := s.only(keep, lost...)
	s.repair.include(subset)
	return subset
}

func (s *Session) only(keep func(inventory.Host) bool, lost ...inventory.Host) *Session {
	c := *s.Cluster
	c.Spec.Hosts = slices.DeleteFunc(slices.Clone(c.Spec.Hosts), func(ih inventory.Host) bool { return !keep(ih) })
	subset := newSession(&c, s.BaseDir)
	subset.Operation, subset.Operator, subset.lock, subset.readOnly = s.Operation, s.Operator, s.lock, s.readOnly
	subset.Log, subset.logins.link, subset.logins.at = s.Log, s.logins.stretch(), time.Now()
	subset.endpointChange, subset.admission, subset.silent = s.endpointChange, s.admission, s.silent
	s.mu.Lock()
	subset.leftOut, subset.omitted = s.leftOut, map[string]string{}
	maps.Copy(subset.omitted, s.omitted)
	for _, ih := range inventory.NotIn(&c, s.Cluster.Spec.Hosts) {
		subset.omitted[ih.Name] = "it takes no part in this run"
		if s.down[ih.Name] != nil {
			subset.omitted[ih.Name] = "it cannot be reached"
		}
	}
	for _, ih := range c.Spec.Hosts {
		if h := s.hosts[ih.Name]; h != nil {
			subset.hosts[ih.Name] = h
		}
		if err := s.down[ih.Name]; err != nil {
			subset.down[ih.Name] = err
		}
	}
	s.mu.Unlock()
	for _, ih := range lost {
		subset.down[ih.Name] = errLost
	}
	withLost := c
	withLost.Spec.Hosts = slices.Concat(c.Spec.Hosts, lost)
	subset.ExpectMembers(&withLost)
	s.Defer(subset.cleanUp)
	return subset
}

// ConnectedSubset returns a session of the hosts that answer.
func (s *Session) ConnectedSubset() *Session {
	return s.Only(func(ih inventory.Host) bool { return s.down[ih.Name] == nil })
}

// ExpectMembers makes the etcd client of a subset probe the masters of c.
func (s *Session) ExpectMembers(c *inventory.Cluster) {
	client := s.etcdClientFor(c)
	if s.readOnly {
		client.ReadOnly()
	}
	s.Etcd = client
	s.Defer(func() { _ = client.Close() }) // never fails
}
