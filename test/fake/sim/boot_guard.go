package sim

import (
	"bytes"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/templates"
)

// staysOut imitates the guard that a unit runs at boot.
func (h *Host) staysOut(unit string) bool {
	if _, guarded := h.Files[templates.GuardDropInPath(strings.TrimSuffix(unit, ".service"))]; !guarded {
		return false
	}
	if unit == kubeletUnit {
		return h.Files[templates.KubeletGuardPath].Content != nil && h.etcdWentOn()
	}
	return h.Files[templates.KeepalivedGuardPath].Content != nil && h.balancersWentOn()
}

func (h *Host) etcdWentOn() bool {
	const ca = pkiDir + "/etcd/ca.crt"
	if h.data() == "" || h.listed() != nil || slices.ContainsFunc(h.w.etcd.members, func(m *member) bool { return m.name == h.name }) {
		return false
	}
	known := h.Files["/var/lib/ha-install/kubeadm/inventory.json"].Content
	return h.w.quorate() && slices.ContainsFunc(h.w.sorted(), func(peer *Host) bool {
		trusts := bytes.Contains(peer.Files[ca].Content, h.Files[ca].Content)
		return peer.serving() != nil && trusts && bytes.Contains(known, []byte(`"internalAddress":"`+peer.address+`"`))
	})
}

func (h *Host) balancersWentOn() (left bool) {
	addresses, _ := peersIn(string(h.Files[keepalivedConfig].Content))
	for _, peer := range h.w.sorted() {
		config := string(peer.haproxySettings().Content)
		if !slices.Contains(addresses, peer.address) || !peer.active(haproxyUnit) || !strings.Contains(config, "acl known path ") {
			continue
		}
		left = left || !strings.Contains(config, "/"+h.name+"\n")
	}
	return left
}
