package firewall

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates"
)

// An accept in one table does not stop a drop in another. So our rules go into the administrator's
// own tables, and a drop-in puts them back whenever the service has loaded those.
const (
	nftRules  = "/etc/nftables-ha-install.nft"
	nftDropIn = "/etc/systemd/system/nftables.service.d/10-ha-install.conf"
	nftPrefix = "ha-install-"
)

type chain struct{ Family, Table, Name, Type, Hook, Policy string }

func (c chain) String() string { return c.Family + " " + c.Table + " " + c.Name }

// filters reports whether the chain is an administrator's filter for the family of ip.
// Chains in capitals belong to iptables.
func (c chain) filters(ip netip.Addr) bool {
	return c.Type == "filter" && (c.Hook == "input" || c.Hook == "forward") && (c.Family == "inet" || c.Family == nftFamily(ip)) &&
		!strings.HasPrefix(c.Table, "kube-proxy") && !strings.HasPrefix(c.Table, "flannel") && (c.Family == "inet" || c.Name != strings.ToUpper(c.Hook))
}

func nftFamily(ip netip.Addr) string {
	if ip.Is6() {
		return "ip6"
	}
	return "ip"
}

var mayDrop = regexp.MustCompile(`\b(drop|reject|jump|goto)\b`)

func nftables(ctx context.Context, h host.Reader, wanted rules, own netip.Addr) (c Change, err error) {
	out, err := h.Query(ctx, "nft", "--json", "list", "chains")
	if err != nil {
		return c, err
	}
	var listed struct{ Nftables []struct{ Chain chain } }
	if err := json.Unmarshal(out, &listed); err != nil {
		return c, fmt.Errorf("cannot understand nft: %w", err)
	}
	if wanted, err = withFormerOpenings(ctx, h, wanted); err != nil {
		return c, err
	}
	text, loaded := templates.Header+".\n", true
	var advice []string
	for _, item := range listed.Nftables {
		base, accepts := item.Chain, item.Chain.accepts(wanted, own)
		if len(accepts) == 0 {
			continue
		}
		content, err := h.Query(ctx, "nft", "--numeric-protocol", "list", "chain", base.Family, base.Table, base.Name)
		if err != nil {
			return c, err
		}
		if !mayDrop.Match(content) || !slices.ContainsFunc(accepts, func(rule string) bool { return !strings.Contains(string(content), rule) }) {
			continue
		}
		ours := chain{Family: base.Family, Table: base.Table, Name: nftPrefix + base.Name}
		loaded = loaded && strings.Contains(string(content), "jump "+ours.Name)
		text += fmt.Sprintf("add chain %s\nflush chain %[1]s\nadd rule %[1]s %s\ninsert rule %s jump %s\n", ours, strings.Join(accepts, "\nadd rule "+ours.String()+" "), base, ours.Name)
		advice = append(advice, fmt.Sprintf("at the top of chain %s, add: %s", base, strings.Join(accepts, "; ")))
	}
	if len(advice) == 0 {
		return c, nil
	}
	return nftChange(ctx, h, text, loaded, strings.Join(advice, "; "))
}

var tcpAccept = regexp.MustCompile(`saddr (\S+) tcp dport (\d+) accept`)

// withFormerOpenings keeps the private ports as open as our file has them, because a change replaces all of its rules.
func withFormerOpenings(ctx context.Context, h host.Reader, wanted rules) (rules, error) {
	if wanted.closes {
		return wanted, nil
	}
	file, err := system.ReadOptional(ctx, h, nftRules)
	for _, o := range openingsIn(file, tcpAccept) {
		if wanted.lacks(o) {
			wanted.open = append(wanted.open, o)
		}
	}
	return wanted, err
}

func nftChange(ctx context.Context, h host.Reader, text string, loaded bool, advice string) (Change, error) {
	// The dash keeps a renamed chain from failing the administrator's firewall.
	const dropIn = templates.Header + ".\n[Service]\nExecStartPost=-nft -f " + nftRules + "\nExecReload=-nft -f " + nftRules + "\n"
	files := []host.File{{Path: nftDropIn, Mode: 0o644, Content: []byte(dropIn)}, {Path: nftRules, Mode: 0o644, Content: []byte(text)}}
	pending, err := hostfiles.Pending(ctx, h, Phase, files)
	if err != nil || loaded && len(pending) == 0 {
		return Change{}, err
	}
	return Change{Files: files, Commands: [][]string{{"systemctl", "daemon-reload"}, {"nft", "-f", nftRules}}, advice: advice}, nil
}

// nftAccepts returns the rules for a hook, as nft lists them.
func nftAccepts(wanted rules, hook string) (lines []string) {
	match := func(field string, p netip.Prefix) string {
		return nftFamily(p.Addr()) + " " + field + " " + source(p) + " "
	}
	for _, network := range wanted.trusted {
		if lines = append(lines, match("saddr", network)+"accept"); hook == "forward" {
			lines = append(lines, match("daddr", network)+"accept")
		}
	}
	if hook != "input" {
		return lines
	}
	for _, o := range wanted.open {
		rule := fmt.Sprintf("%s dport %d accept", o.protocol, o.port)
		if o.protocol == vrrp {
			rule = "meta l4proto 112 accept"
		}
		if o.from.IsValid() {
			rule = match("saddr", o.from) + rule
		}
		lines = append(lines, rule)
	}
	return lines
}
