package firewall

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/remote/host"
)

var firewalldScript = shell.Script(scripts, "firewall/firewalld.sh", nil)

var tcpRichRule = regexp.MustCompile(`rule family="ipv[46]" source address="(\S+)" port port="(\d+)" protocol="tcp" accept`)

// firewalld changes the running and the permanent rules one by one, so it needs no reload.
func firewalld(ctx context.Context, h host.Reader, wanted rules, link string, subnet netip.Prefix) (c Change, err error) {
	out, err := h.Query(ctx, "sh", "-c", firewalldScript, "firewalld", subnet.String(), link)
	if err != nil {
		return c, err
	}
	parts := strings.Split(string(out), "\n==\n")
	if len(parts) != 3 {
		return c, fmt.Errorf("cannot understand firewall-cmd: %.80q", out)
	}
	for i, command := range [][]string{{"firewall-cmd"}, {"firewall-cmd", "--permanent"}} {
		add := func(zone string, args []string) { // firewall-cmd takes one kind of addition a call
			if len(args) > 0 {
				c.Commands = append(c.Commands, slices.Concat(command, []string{"--zone=" + zone}, args))
			}
		}
		sources, ports, richRules := missingInZone(parts[i+1], wanted)
		add("trusted", sources)
		add(parts[0], ports)
		add(parts[0], richRules)
		for _, o := range openingsIn([]byte(parts[i+1]), tcpRichRule) {
			// A rule has no owner here, so one for a single host may be the administrator's.
			if wanted.closes && wanted.lacks(o) && o.from == subnet {
				add(parts[0], []string{"--remove-rich-rule=" + richRule(o)})
			}
		}
		_, trusted, _ := strings.Cut(parts[i+1], "\ntrusted: ")
		for _, network := range wanted.revoked {
			if slices.Contains(strings.Fields(trusted), network.String()) {
				add("trusted", []string{"--remove-source=" + network.String()})
			}
		}
	}
	return c, nil
}

// missingInZone returns the arguments that add what a listing lacks.
func missingInZone(listing string, wanted rules) (sources, ports, richRules []string) {
	has := map[string]bool{} // "ports: 6443/tcp", or a whole rich rule
	for line := range strings.Lines(listing) {
		line = strings.TrimSpace(line)
		key, values, _ := strings.Cut(line, ": ")
		has[line] = true
		for value := range strings.FieldsSeq(values) {
			has[key+": "+value] = true
		}
	}
	for _, network := range wanted.trusted {
		if !has["trusted: "+network.String()] {
			sources = append(sources, "--add-source="+network.String())
		}
	}
	for _, o := range wanted.open {
		port := fmt.Sprintf("%d/%s", o.port, o.protocol)
		switch {
		case has["target: ACCEPT"], has["ports: "+port], has["protocols: "+o.protocol]:
		case !o.from.IsValid():
			ports = append(ports, "--add-port="+port)
		case !has[richRule(o)]:
			richRules = append(richRules, "--add-rich-rule="+richRule(o))
		}
	}
	return sources, ports, richRules
}

func richRule(o opening) string {
	family, what := "ipv4", fmt.Sprintf(`port port="%d" protocol="%s"`, o.port, o.protocol)
	if o.from.Addr().Is6() {
		family = "ipv6"
	}
	if o.protocol == vrrp {
		what = `protocol value="112"` // the name needs /etc/protocols
	}
	return fmt.Sprintf(`rule family="%s" source address="%s" %s accept`, family, source(o.from), what)
}
