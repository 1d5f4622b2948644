package session

import "github.com/ha-install/ha-install/provision/remote/host"

// ForScratch is On for commands that touch only files of their own, which belong to no operation and do not
// affect the cluster. They also run on the read-only hosts of ConnectAsync, but never in a plan.
func (s *Session) ForScratch(name string) host.Host {
	h, _ := s.Host(name) // the handle reports a missing connection
	if wrapped, is := h.(interface{ Unwrap() host.Reader }); is && !s.readOnly {
		if writable, is := wrapped.Unwrap().(host.Host); is {
			return writable
		}
	}
	return s.On(name)
}
