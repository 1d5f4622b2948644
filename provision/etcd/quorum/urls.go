package quorum

import (
	"net"
	"net/netip"
	"net/url"
	"slices"
	"sort"
	"strings"
)

// NormalURL normalises a peer or client URL for comparison: lower case, canonical IP, no
// trailing slash.
func NormalURL(s string) string {
	// Fast path: most URLs are already normal, and each probe compares hundreds.
	if at, https := strings.CutPrefix(s, "https://"); https {
		if addr, err := netip.ParseAddrPort(at); err == nil && addr.Addr().Is4() {
			return s
		}
	}
	u, err := url.Parse(strings.TrimSpace(s))
	if err != nil || u.Host == "" {
		return strings.TrimRight(strings.ToLower(s), "/")
	}
	host := strings.ToLower(u.Hostname())
	if ip, err := netip.ParseAddr(host); err == nil {
		host = ip.Unmap().String()
	}
	return strings.ToLower(u.Scheme) + "://" + net.JoinHostPort(host, u.Port())
}

func sameURL(a, b string) bool { return a == b || NormalURL(a) == NormalURL(b) }

// HasURL reports whether urls contains want, after normalising.
func HasURL(urls []string, want string) bool {
	return slices.ContainsFunc(urls, func(u string) bool { return sameURL(u, want) })
}

// listKey encodes a member list for comparison. It omits names, because a member publishes
// its name after it joins.
func listKey(l []Listed) string {
	rows := make([]string, len(l))
	for i, m := range l {
		urls := make([]string, len(m.PeerURLs))
		for j, u := range m.PeerURLs {
			urls[j] = NormalURL(u)
		}
		sort.Strings(urls)
		role := "v"
		if m.Learner {
			role = "l"
		}
		rows[i] = m.ID.String() + role + strings.Join(urls, ",")
	}
	sort.Strings(rows)
	return strings.Join(rows, " ")
}
