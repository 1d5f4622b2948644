package haproxy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates"
)

// ServerChange adds a server to a frontend of a running HAProxy, or deletes one.
type ServerChange struct {
	Server   string // PROXY/NAME
	Settings string // its address and options; empty to delete it
}

// ServerChanges returns what turns one haproxy.cfg into another, the deletions first. It returns none
// if they differ in more than the servers of the inventory's frontends.
func ServerChanges(before, after []byte) (changes []ServerChange) {
	oldRest, old := splitServers(before)
	newRest, wanted := splitServers(after)
	if oldRest != newRest {
		return nil
	}
	for _, s := range old {
		if !slices.Contains(wanted, s) {
			changes = append(changes, ServerChange{Server: s.Server})
		}
	}
	return append(changes, slices.DeleteFunc(wanted, func(s ServerChange) bool { return slices.Contains(old, s) })...)
}

// splitServers gives each server the options of default-server, which HAProxy does not apply to one that is added.
func splitServers(config []byte) (rest string, servers []ServerChange) {
	var others strings.Builder
	var proxy string
	var defaults []string
	for line := range strings.Lines(string(config)) {
		words := strings.Fields(line)
		switch {
		case len(words) == 0:
		case line[0] != ' ':
			proxy, defaults = "", nil
			if len(words) == 2 && words[0] == "listen" && strings.HasPrefix(words[1], templates.FrontendPrefix) {
				proxy = words[1]
			}
		case words[0] == "default-server":
			defaults = append(defaults, words[1:]...)
		case words[0] == "server" && proxy != "" && len(words) == 3:
			servers = append(servers, ServerChange{proxy + "/" + words[1], words[2] + " " + strings.Join(defaults, " ")})
			continue
		}
		others.WriteString(line)
	}
	return others.String(), servers
}

// ChangeServers leaves the connections to all other servers alone, which a reload cuts after ten minutes.
// It fails on an HAProxy before 2.5, and on one that has not loaded the earlier file. A reload then puts all right.
func (b Backend) ChangeServers(ctx context.Context, h host.Host, changes []ServerChange) error {
	for _, c := range changes {
		steps := []struct{ orders, answer string }{
			{"add server " + c.Server + " " + c.Settings, "New server registered."},
			{"enable health " + c.Server + "; enable server " + c.Server, ""},
		}
		if c.Settings == "" { // only a server without sessions can go
			steps[0].orders, steps[0].answer = "disable server "+c.Server+"; shutdown sessions server "+c.Server, ""
			steps[1].orders, steps[1].answer = "del server "+c.Server, "Server deleted."
		}
		for _, step := range steps {
			out, err := h.Run(ctx, host.Command{Argv: b.adminCommand(step.orders)})
			if err != nil {
				return err
			}
			if answer := strings.TrimSpace(string(out)); answer != step.answer {
				return fmt.Errorf("%s: HAProxy answers %q to %q", h.Name(), answer, step.orders)
			}
		}
	}
	return nil
}
