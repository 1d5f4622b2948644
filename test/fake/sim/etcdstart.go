package sim

import (
	"fmt"
	"strings"
	"time"
)

// startEtcd simulates the kubelet starting etcd. etcd resumes from its data, joins as a listed
// member, or bootstraps a cluster of one.
func (h *Host) startEtcd() {
	manifest, ok := h.Files[etcdManifest]
	if !ok {
		return
	}
	if h.etcdHas == "" { // a running etcd keeps the data that it has open
		defer h.openDatabase()
		h.etcdHas, h.etcdTrusts = h.data(), h.Files[pkiDir+"/etcd/ca.crt"]
	}
	if h.EtcdDown {
		return
	}
	defer func() { h.etcdRuns = string(manifest.Content) }()
	h.adopt()
	h.inspectEtcdFloor(string(manifest.Content))
	if len(h.under(memberDir)) > 0 {
		if h.etcdRuns != "" && h.etcdRuns != string(manifest.Content) { // a graceful restart
			h.etcdBack = time.Now().Add(h.w.after(etcdRestart))
		}
		return
	}
	e := &h.w.etcd
	existing := strings.Contains(string(manifest.Content), "--initial-cluster-state=existing")
	_, initial, _ := strings.Cut(string(manifest.Content), "--initial-cluster=")
	initial, _, _ = strings.Cut(initial, "\n")
	alone := !strings.Contains(initial, ",")
	if !existing && !h.w.anyData() && len(e.members) > 0 { // the whole cluster was reset
		*e = etcdState{next: e.next, term: e.term}
		h.w.API.Clear()
	}
	listed := h.listed()
	switch {
	case listed != nil && fmt.Sprint(listed.id) == h.lostData:
		return // etcd crash-loops
	case existing && alone:
		return // etcd exits: it has no data and no peer to ask
	case listed != nil && listed.name != "" && existing:
		h.w.accuse("%s votes under its old ID and has forgotten all", h.name)
		return
	case listed != nil && existing && !h.findsPeer():
		return // etcd exits: the members reject its certificate
	case listed != nil && existing:
		listed.name = h.name
		h.work.lacksSnapshot = h.w.etcd.space.pace != Pace{}
	case listed != nil:
		h.w.t.Errorf("sim: %s: etcd starts without data as a member that had some", h.name)
		return
	case existing:
		return // etcd exits: it is not in the member list
	default:
		if len(e.members) > 0 {
			h.w.t.Errorf("sim: %s: a second cluster is made", h.name)
		}
		e.next++
		listed = &member{id: e.next<<56 | 0x1122334455, name: h.name, peerURL: h.peerURL}
		e.members = append(e.members, listed)
	}
	h.etcdUp, h.unheard = time.Now(), false
	h.Put(memberDir+"/id", 0o600, fmt.Sprint(listed.id))
	h.etcdHas = h.data()
}

// RestartEtcd keeps a host's etcd from serving for as long as its start takes.
func (w *World) RestartEtcd(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hosts[name].etcdBack = time.Now().Add(etcdRestart)
}
