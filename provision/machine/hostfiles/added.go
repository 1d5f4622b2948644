package hostfiles

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/templates"
)

// statement is a line of configuration without its comment; it has at least one word.
type statement struct {
	line  int
	words []string
}

// head is a keyword and its first argument. The rest may hold a password.
func (s statement) head() string { return strings.Join(s.words[:min(2, len(s.words))], " ") }

func (s statement) String() string {
	return fmt.Sprintf("line %d (%s)", s.line, strings.TrimSuffix(s.head(), " {"))
}

func statements(content []byte) []statement {
	var all []statement
	braces := strings.NewReplacer("{", " { ", "}", " } ")
	for i, line := range strings.Split(string(content), "\n") {
		if strings.HasSuffix(line, templates.OtherEndpointMark) || strings.HasSuffix(line, templates.IPv6VIPMark) {
			continue
		}
		if comment := strings.IndexAny(line, "#!"); comment >= 0 {
			line = line[:comment]
		}
		if words := strings.Fields(braces.Replace(line)); len(words) > 0 {
			all = append(all, statement{i + 1, words})
		}
	}
	return all
}

// Files are judged by what they serve, not by comparing them with a template:
// those of an earlier release or inventory, or with a tuned timeout, are still ours.
var (
	haproxyServices = []string{"frontend", "backend", "listen", "peers", "program", "log-forward"}
	ourProxies      = []string{"frontend " + templates.HAProxyBackend, "backend " + templates.HAProxyBackend, "backend " + templates.HAProxyEtcdProbe, "frontend health",
		"frontend " + templates.HAProxyBackend + "-clients", "backend " + templates.HAProxyReachProbe, "frontend " + templates.HAProxyAgent,
		"backend " + templates.HAProxyRoster}

	keepalivedServices = []string{"vrrp_instance", "vrrp_sync_group", "bfd_instance", "virtual_server", "virtual_server_group",
		"virtual_ipaddress_excluded", "virtual_routes", "virtual_rules", "static_ipaddress", "static_routes", "static_rules"}
)

// addedToHAProxy finds other proxies, and further addresses that ours listen on.
func addedToHAProxy(all []statement) []string {
	var added []string
	ours, bound := false, false
	for _, s := range all {
		switch {
		case slices.Contains(haproxyServices, s.words[0]):
			if ours, bound = slices.Contains(ourProxies, s.head()) || strings.HasPrefix(s.head(), "listen "+templates.FrontendPrefix), false; !ours {
				added = append(added, s.String())
			}
		case ours && s.words[0] == "bind":
			if bound || strings.Contains(s.head(), ",") {
				added = append(added, s.String())
			}
			bound = true
		}
	}
	return added
}

// addedToKeepalived finds other instances, routes and included files, and further
// virtual addresses in our instance.
func addedToKeepalived(all []statement) []string {
	var added []string
	ours, inList, hasVIP := false, false, false
	for _, s := range all {
		switch keyword := s.words[0]; {
		case s.head() == "vrrp_instance "+templates.HAProxyBackend:
			ours = true
		case slices.Contains(keepalivedServices, keyword), strings.HasPrefix(keyword, "include"):
			ours = ours && keyword != "vrrp_instance"
			added = append(added, s.String())
		case keyword == "virtual_ipaddress":
			inList = ours
		case inList && keyword != "{" && keyword != "}":
			if hasVIP {
				added = append(added, statement{s.line, s.words[:1]}.String())
			}
			hasVIP = true
		}
		inList = inList && !slices.Contains(s.words, "}")
	}
	return added
}
