package sim

import (
	"bytes"
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/templates"
)

func (h *Host) machine() string { return cmp.Or(h.Machine, "x86_64") }

// osRelease is Debian's unless a test has written another.
func (h *Host) osRelease() string {
	if own, ok := h.Files["/etc/os-release"]; ok {
		return strings.TrimSpace(string(own.Content))
	}
	return "ID=debian\nPRETTY_NAME=\"Debian GNU/Linux 12 (bookworm)\""
}

// Platform answers session/platform.sh.
func (h *Host) Platform([]string) ([]byte, error) {
	return fmt.Appendf(nil, "%s 8000000\n%s\n", h.machine(), h.osRelease()), nil
}

// NodeLoad answers defaults/load.sh as an idle host does, unless a test has written another answer to /proc/load.
func (h *Host) NodeLoad([]string) ([]byte, error) {
	if own, ok := h.Files["/proc/load"]; ok {
		return own.Content, nil
	}
	return []byte("7812 582 90 15000 5859 40 75 90\n"), nil
}

// matching lists the files that match a pattern and hold text, a line each.
func (h *Host) matching(text string, patterns ...string) (out []byte) {
	for _, p := range slices.Concat(h.under("/etc"), h.under("/var/lib/ha-install/kept")) {
		if slices.ContainsFunc(patterns, func(pattern string) bool { ok, _ := path.Match(pattern, p); return ok }) && bytes.Contains(h.Files[p].Content, []byte(text)) {
			out = append(out, p+"\n"...)
		}
	}
	return out
}

// Ours answers hostfiles/ours.sh.
func (h *Host) Ours(patterns []string) ([]byte, error) {
	return h.matching(templates.Header, patterns...), nil
}

// Leftovers answers node/leftovers.sh. No simulated host has an unused bridge.
func (h *Host) Leftovers([]string) ([]byte, error) {
	if _, node := h.Files["/var/lib/kubelet/config.yaml"]; node {
		return nil, nil
	}
	return h.matching("", "/etc/cni/net.d/*.conf", "/etc/cni/net.d/*.conflist", "/etc/cni/net.d/*.json"), nil
}

// HadPeerURL answers members/had_peer_url.sh.
func (h *Host) HadPeerURL(args []string) ([]byte, error) {
	return h.matching("--initial-advertise-peer-urls="+args[0], "/etc/kubernetes*/manifests/etcd.yaml"), nil
}
