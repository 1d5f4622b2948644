package haproxy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/units"
)

// State is a server's state in HAProxy.
type State string

const (
	Up      State = "UP"
	Down    State = "DOWN"
	Leaving State = "LEAVING" // shutting down gracefully: existing connections only
	Drained State = "DRAINED" // set by command: no new connections
	Stopped State = "STOPPED" // set by command: no connections at all (maintenance)
)

// View is a backend as one HAProxy sees it.
type View struct {
	Version string        `json:"version"`
	Uptime  units.Seconds `json:"uptimeSeconds"` // since it was started or reloaded
	Servers []Server      `json:"servers"`
	// Frontends has the servers of the inventory's frontends, by the frontend's name.
	Frontends map[string][]Server `json:"frontends,omitempty"`
}

// Server is one of the backend's servers.
type Server struct {
	Name  string        `json:"name"`
	State State         `json:"state"`
	For   units.Seconds `json:"forSeconds"` // time in this state
	// Check is how the last health check ended: "L7OK 200", "L4CON: Connection
	// refused"; empty when there was none.
	Check string `json:"check,omitempty"`
	// Well means that health checks pass, even if the server is drained.
	Well     bool `json:"well"`
	Sessions int  `json:"sessions"`
	// Address is the server's IP address. Only the backend's own servers have it.
	Address string `json:"-"`
}

// AdminDisabled reports whether an admin command, rather than a health check, excludes the server.
func (s Server) AdminDisabled() bool { return s.State == Drained || s.State == Stopped }

// String reads "DOWN for 40s (L4CON: Connection refused)".
func (s Server) String() string {
	text := fmt.Sprintf("%s for %s", s.State, s.For)
	if !s.Well && s.Check != "" {
		text += " (" + s.Check + ")"
	}
	return text
}

// Server finds a server by its name.
func (v View) Server(name string) (Server, bool) {
	i := slices.IndexFunc(v.Servers, func(s Server) bool { return s.Name == name })
	if i < 0 {
		return Server{}, false
	}
	return v.Servers[i], true
}

// Without returns the view without the named servers.
func (v View) Without(names ...string) View {
	v.Servers = slices.DeleteFunc(slices.Clone(v.Servers), func(s Server) bool { return slices.Contains(names, s.Name) })
	return v
}

// MayDrain checks that a server can be drained: every host's HAProxy must know it
// and see all other servers as UP. The error lists the exceptions.
func MayDrain(views map[string]View, server string) error {
	var bad []string
	for at, v := range views {
		if _, there := v.Server(server); !there {
			bad = append(bad, fmt.Sprintf("%s does not know %s", at, server))
		}
		if len(v.Servers) < 2 {
			bad = append(bad, fmt.Sprintf("%s has no other server", at))
		}
		for _, s := range v.Servers {
			if s.Name != server && s.State != Up {
				bad = append(bad, fmt.Sprintf("on %s, %s is %s", at, s.Name, s))
			}
		}
	}
	if len(bad) == 0 {
		return nil
	}
	slices.Sort(bad)
	return fmt.Errorf("the other servers must be up to take the clients of %s: %s", server, strings.Join(bad, "; "))
}
