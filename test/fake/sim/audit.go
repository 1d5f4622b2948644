package sim

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
)

// audit holds the state of the invariant checks that run after every change.
type audit struct {
	broken []string
	quorum bool   // etcd had quorum at the last check
	held   bool   // a host held the VIP at the last check
	ca     string // the complete CA set that a master held with the encryption key
	at     string
}

// caFiles are identical on all masters.
var caFiles = [...]string{
	pkiDir + "/ca.crt", pkiDir + "/ca.key", pkiDir + "/etcd/ca.crt", pkiDir + "/etcd/ca.key",
	pkiDir + "/front-proxy-ca.crt", pkiDir + "/front-proxy-ca.key", pkiDir + "/sa.pub", pkiDir + "/sa.key",
	"/etc/kubernetes/apiserver/encryption.yaml",
}

// Violations returns the invariant violations so far.
func (w *World) Violations() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.audits.broken)
}

func (w *World) accuse(format string, v ...any) {
	w.audits.broken = append(w.audits.broken, fmt.Sprintf(format, v...))
}

// inspect checks the invariants that must hold after every change.
func (w *World) inspect(act string) {
	w.reconcile()
	learners := 0
	for _, m := range w.etcd.members {
		if m.learner {
			learners++
		}
	}
	if learners > 1 {
		w.accuse("%s: %d learners", act, learners)
	}
	had := w.audits.quorum
	w.audits.quorum = w.quorate() && !w.unused()
	if had && !w.audits.quorum && !w.MayLoseQuorum {
		w.accuse("%s took the quorum away", act)
	}
	w.runAgents(act)
	w.followIPv6(act)
	w.inspectCA(act)
	w.inspectVIP(act)
	if w.served != nil {
		w.inspectServed(act)
	} else if w.Endpoints != nil {
		w.inspectEndpoints(act)
	}
}

// unused reports whether etcd is one member that no API server has had yet.
func (w *World) unused() bool {
	for _, h := range w.hosts {
		if _, has := h.Files["/etc/kubernetes/manifests/kube-apiserver.yaml"]; has && !h.off { // one that is off may be of an earlier cluster
			return false
		}
	}
	return len(w.etcd.members) == 1 && w.API.Peek("configmaps", "kube-system", "kubeadm-config") == nil
}

// inspectDeletion requires that a deleted Node's kubelet has stopped. A running one would
// recreate its mirror pods and keep the Node's pod network. That is meant for a cordoned Node that its
// host has saved, to be made again.
func (w *World) inspectDeletion(node string) {
	if h := w.hosts[node]; h != nil && !h.off && h.active("kubelet.service") && w.nodeUID(node) != "" {
		if strings.Contains(string(h.Files["/var/lib/ha-install/owed/node.json"].Content), `"unschedulable":true`) {
			return
		}
		w.accuse("the Node of %s is deleted while its kubelet runs", node)
	}
}

// inspectVIP requires that the VIP stays up and that all running keepalived instances are
// peers. Otherwise two could hold the VIP. No command is to blame for the settings of an older disk.
func (w *World) inspectVIP(act string) {
	all := slices.DeleteFunc(w.sorted(), func(h *Host) bool { return !h.keepalived() })
	for _, h := range all {
		for _, other := range all {
			if h != other && !h.Units["keepalived.service"].announcesTo(other) && !h.runsOlderPeers() && !other.runsOlderPeers() {
				w.accuse("%s: %s and %s both run keepalived, and %s does not announce itself to %s", act, h.name, other.name, h.name, other.name)
			}
		}
	}
	had := w.audits.held
	if w.audits.held = len(all) > 0; had && len(all) == 0 && !w.MayLoseQuorum && w.Endpoints == nil {
		w.accuse("%s: nobody holds the VIP any more", act)
	}
}

// acceptLosses accepts a loss of quorum or of the VIP that a fault caused.
func (w *World) acceptLosses() {
	w.reconcile()
	w.audits.quorum = w.quorate() && !w.unused()
	w.audits.held = slices.ContainsFunc(w.sorted(), (*Host).keepalived)
	if w.served != nil {
		w.inspectServed("")
		w.inspectSecrets("")
	}
}

// inspectCA requires that a complete CA set is never replaced.
func (w *World) inspectCA(act string) {
	if w.served != nil {
		w.inspectSecrets(act)
		return
	}
	if w.MayRotateCA {
		w.audits.ca = ""
		return
	}
	anywhere := false
	for _, h := range w.sorted() {
		set := h.caSet()
		if set == "" {
			continue
		}
		anywhere = true
		switch w.audits.ca {
		case set:
		case "":
			w.audits.ca, w.audits.at = set, h.name
		default:
			w.accuse("%s: %s has another CA set than %s had", act, h.name, w.audits.at)
		}
	}
	if !anywhere && !w.anyData() {
		w.audits.ca = "" // after a reset, the next cluster may have a new set
	}
}

// caSet identifies the host's CA set, or returns "" if it is incomplete.
func (h *Host) caSet() string {
	var files [len(caFiles)]*byte
	for i, p := range caFiles {
		f, ok := h.Files[p]
		if !ok {
			return ""
		}
		files[i] = f.contentKey()
	}
	set, known := h.w.sets[files]
	if !known { // cached, because this runs after every change
		digest := sha256.New()
		for _, p := range caFiles {
			digest.Write(h.Files[p].Content)
		}
		set = hex.EncodeToString(digest.Sum(nil))
		h.w.sets[files] = set
	}
	return set
}

func (w *World) sorted() []*Host { return slices.Clone(w.byName) }
