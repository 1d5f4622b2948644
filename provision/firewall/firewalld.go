package firewall

import (
	"context"
	"fmt"
	"net/netip"
	"strings"

	"github.com/ha-install/ha-install/provision/host"
)

// firewalldScript prints the zone of the source $1 or the interface $2, and then the running and
// the permanent rules, each after a line "==".
const firewalldScript = `zone=$(firewall-cmd --get-zone-of-source="$1" 2>/dev/null) ||
	zone=$(firewall-cmd --get-zone-of-interface="$2" 2>/dev/null) ||
	zone=$(firewall-cmd --get-default-zone) || exit
echo "$zone"
for when in "" --permanent; do
	echo ==
	firewall-cmd $when --zone="$zone" --list-all && echo "trusted: $(firewall-cmd $when --zone=trusted --list-sources)" || exit
done
`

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
		open, trust := missingInZone(parts[i+1], wanted)
		if len(trust) > 0 {
			c.Commands = append(c.Commands, append(append(command, "--zone=trusted"), trust...))
		}
		if len(open) > 0 {
			c.Commands = append(c.Commands, append(append(command, "--zone="+parts[0]), open...))
		}
	}
	return c, nil
}

// missingInZone returns the arguments that add what a listing lacks.
func missingInZone(listing string, wanted rules) (open, trust []string) {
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
			trust = append(trust, "--add-source="+network.String())
		}
	}
	for _, o := range wanted.open {
		port := fmt.Sprintf("%d/%s", o.port, o.protocol)
		switch {
		case has["target: ACCEPT"], has["ports: "+port], has["protocols: "+o.protocol]:
		case !o.from.IsValid():
			open = append(open, "--add-port="+port)
		case !has[richRule(o)]:
			open = append(open, "--add-rich-rule="+richRule(o))
		}
	}
	return open, trust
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
