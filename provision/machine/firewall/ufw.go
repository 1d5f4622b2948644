package firewall

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/ha-install/ha-install/provision/remote/host"
)

var ourUFWRule = regexp.MustCompile(`ufw allow from (\S+) to any port (\d+) proto tcp comment 'ha-install'`)

// ufw writes each rule as "ufw show added" prints it.
func ufw(ctx context.Context, h host.Reader, wanted rules) (c Change, err error) {
	out, err := h.Query(ctx, "ufw", "show", "added")
	if err != nil {
		return c, err
	}
	has := map[string]bool{}
	for line := range strings.Lines(string(out)) {
		rule, _, _ := strings.Cut(strings.TrimSpace(line), " comment ")
		has[rule] = true
	}
	add := func(format string, args ...any) {
		if rule := "ufw " + fmt.Sprintf(format, args...); !has[rule] {
			c.Commands = append(c.Commands, append(strings.Fields(rule), "comment", "ha-install"))
		}
	}
	for _, network := range wanted.trusted {
		add("allow from %s", network)
		add("route allow from %s", network)
		add("route allow to %s", network)
	}
	for _, o := range wanted.open {
		switch {
		case o.protocol == vrrp: // Ubuntu 22.04's ufw cannot name it
			add("allow from %s", source(o.from))
		case !o.from.IsValid():
			add("allow %d/%s", o.port, o.protocol)
		case !has[fmt.Sprintf("ufw allow %d/%s", o.port, o.protocol)]:
			add("allow from %s to any port %d proto %s", source(o.from), o.port, o.protocol)
		}
	}
	for _, o := range openingsIn(out, ourUFWRule) {
		if wanted.closes && wanted.lacks(o) {
			c.Commands = append(c.Commands, strings.Fields(fmt.Sprintf("ufw delete allow from %s to any port %d proto tcp", source(o.from), o.port)))
		}
	}
	for _, network := range wanted.revoked {
		for _, rule := range []struct{ kind, what string }{{"", "allow from"}, {"route ", "allow from"}, {"route ", "allow to"}} {
			if strings.Contains(string(out), fmt.Sprintf("ufw %s%s %s comment 'ha-install'", rule.kind, rule.what, network)) {
				c.Commands = append(c.Commands, strings.Fields(fmt.Sprintf("ufw %sdelete %s %s", rule.kind, rule.what, network)))
			}
		}
	}
	return c, nil
}
