package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Disks are copies of all hosts' disks from one moment, as a hypervisor takes them.
type Disks struct {
	state   *State
	data    *contents
	written int
}

// CopyDisks must be called while no step runs.
func (w *World) CopyDisks() *Disks {
	w.mu.Lock()
	defer w.mu.Unlock()
	return &Disks{w.freeze(), w.contents(), w.written}
}

// Revert gives a host that is off its copy. Its member then lacks the writes since, and can catch up, as a real
// one does under a leader that does not remember its log.
func (w *World) Revert(name string, to *Disks) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.hosts[name]
	boots, lost, damaged := h.boots, h.Lost, h.damaged
	peers, server := h.Files[keepalivedConfig].sum(), h.kubeletServer()
	h.take(to.state.hosts[name])
	if older := h.Files[keepalivedConfig].sum(); older != peers || h.lacksRunningVIP() {
		w.olderPeers = append(w.olderPeers, name+" "+older)
	}
	if older := h.kubeletServer(); older != server {
		h.olderServer, damaged = older, true
		w.mayStrand(server)
	}
	h.boots, h.Lost, h.damaged = boots, lost, damaged
	h.gone, h.secrets = true, nil
	if h.stopped == nil {
		h.stopped = to.data
	}
	for n := to.written + 1; n <= w.written; n++ {
		h.Lags++
		h.missed = append(h.missed, fmt.Sprint(orderPrefix, n))
	}
	h.endPower()
}

// Strike is Destroy for the function given to Watch. The run goes on, and no gate of it could have known.
func (w *World) Strike(name string) {
	h := w.hosts[name]
	h.gone, w.MayLoseQuorum, w.faulted = true, true, true
	h.endPower()
	w.acceptLosses()
	w.going.Go(func() {
		<-time.After(w.after(leaseTime))
		w.mu.Lock()
		defer w.mu.Unlock()
		if h.off {
			w.moveLeases(h)
		}
	})
}

// replaced reports whether a restore has made a cluster that a later one has replaced.
func (e etcdState) replaced(token string) bool {
	var former []string
	for c := e.before; c != nil; c = c.etcd.before {
		former = append(former, c.etcd.token)
	}
	return slices.Contains(former, token)
}

const keepalivedConfig = "/etc/keepalived/keepalived.conf"

// lacksRunningVIP reports whether another host's keepalived advertises a VIP that this host's settings lack.
func (h *Host) lacksRunningVIP() bool {
	return slices.ContainsFunc(h.w.sorted(), func(other *Host) bool {
		lacks := func(vip string) bool { return !strings.Contains(string(h.Files[keepalivedConfig].Content), vip) }
		return other != h && other.keepalived() && slices.ContainsFunc(other.Units["keepalived.service"].addresses, lacks)
	})
}

// runsOlderPeers reports whether the host's keepalived runs with the settings that Revert has brought back.
func (h *Host) runsOlderPeers() bool {
	return slices.ContainsFunc(h.w.olderPeers, func(entry string) bool {
		sum, own := strings.CutPrefix(entry, h.name+" ")
		return own && strings.Contains(h.Units["keepalived.service"].Runs, sum)
	})
}

func (h *Host) kubeletServer() string {
	if m := h.w.servers.of(h.Files[kubeletConf], serverLine.FindSubmatch); m != nil {
		return string(m[1])
	}
	return ""
}

// usesOlderServer reports whether the host's kubelet has an endpoint that Revert has brought back.
func (h *Host) usesOlderServer() bool {
	return h.olderServer != "" && h.olderServer == h.kubeletServer()
}

// mayStrand has the workers' Nodes follow an endpoint that older disks of the masters may take away.
func (w *World) mayStrand(server string) {
	for _, h := range w.hosts {
		if _, master := h.Files[etcdManifest]; !master && server != "" && h.kubeletServer() == server {
			h.newerServer, h.damaged = server, true
		}
	}
}

// cutOffByOlderDisk reports whether either endpoint is gone.
func (h *Host) cutOffByOlderDisk() bool {
	if !h.usesOlderServer() && (h.newerServer == "" || h.newerServer != h.kubeletServer()) {
		return false
	}
	server, served := h.endpointIn(h.w.up())
	return server != "" && !served
}
