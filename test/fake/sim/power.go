package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

// powerOff cuts the host's power until it reboots. Processes die and files survive.
func (h *Host) powerOff() {
	h.endPower()
	h.w.going.Go(func() {
		<-time.After(bootTime)
		h.w.mu.Lock()
		defer h.w.mu.Unlock()
		if h.off && !h.gone {
			h.boot()
		}
	})
}

// Destroy powers a host off permanently. It returns once other masters hold its leases.
func (w *World) Destroy(name string) {
	w.mu.Lock()
	h := w.hosts[name]
	h.gone = true
	h.endPower()
	w.mu.Unlock()
	w.FailOverLeases(name)
}

// PowerOn boots a destroyed host with its old disk.
func (w *World) PowerOn(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.hosts[name]
	h.gone = false
	h.boot()
}

// FailOverLeases waits until other masters take over the leases of a host's stopped components.
func (w *World) FailOverLeases(name string) {
	w.Leader() // the first query starts etcd's election, without which no lease moves
	<-time.After(w.after(leaseTime))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.moveLeases(w.hosts[name])
	w.acceptLosses()
}

// WipeData deletes a master's etcd data while its kubelet keeps restarting etcd.
func (w *World) WipeData(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.hosts[name]
	h.lostData, h.etcdHas = string(h.Files[etcdDir+"/member/id"].Content), ""
	for _, p := range h.under(etcdDir) {
		delete(h.Files, p)
	}
	h.closeTunnels()
}

// Restore writes a file during a run. The kubelet's next attempt to start etcd sees it.
func (w *World) Restore(name, path, content string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.hosts[name]
	h.Put(path, 0o600, content)
	if h.active("kubelet.service") {
		h.startEtcd()
	}
}

func (h *Host) endPower() {
	h.off, h.rebooting, h.offSince = true, false, time.Now()
	h.steps = map[string]*step{}
	h.orphans, h.apiEnded, h.etcdHas = false, false, ""
	h.drained, h.enables = map[string]bool{}, map[string]time.Time{}
	h.failing, h.podsRead, h.Bridge = nil, "", ""
	h.unheard = true
	for _, u := range h.Units {
		u.Active, u.Runs, u.retries = false, "", false
	}
	rewritten := h.w.API.Peek("pods", flannelName, h.name) != nil // by that pod, at the next boot
	for _, p := range h.under("/run") {
		if p != subnetFile || !rewritten {
			delete(h.Files, p)
		}
	}
	h.closeTunnels()
}

// boot starts what is enabled.
func (h *Host) boot() {
	h.off = false
	h.boots++
	h.Sysctls, h.Reloaded = h.sums("/etc/sysctl.d"), h.sums("/etc/systemd/system")
	for _, unit := range slices.Sorted(maps.Keys(h.Units)) {
		if h.Units[unit].Enabled && !h.staysOut(unit) || unit == "systemd-modules-load.service" {
			_ = h.start(nil, unit) // a failed unit does not stop the boot
		}
	}
	h.w.acceptLosses()
}

func (h *Host) bootID() string {
	if h.boots == 0 {
		return "boot-" + h.name
	}
	return fmt.Sprintf("boot-%s-%d", h.name, h.boots)
}

// WaitForHosts waits until every host is up and connected. It repairs broken disks, keeping their
// contents.
func (w *World) WaitForHosts() {
	w.mu.Lock()
	for _, h := range w.hosts {
		h.ReadOnly = h.StaysReadOnly
	}
	w.mu.Unlock()
	for {
		w.mu.Lock()
		away := false
		for _, h := range w.hosts {
			now := time.Now()
			away = away || h.off && !h.gone || h.lost() || now.Before(h.etcdBack) || now.Before(h.isolatedUntil)
		}
		w.mu.Unlock()
		if !away {
			return
		}
		<-time.After(time.Second)
	}
}

// PendingUpdates is a file that lists the updates that a host's repositories offer, one per line.
const PendingUpdates = "/var/lib/apt/lists/updates"

const rebootRequired = "/run/reboot-required"

// BootState simulates the question whether a host needs a reboot.
func (h *Host) BootState([]string) ([]byte, error) {
	if _, needed := h.Files[rebootRequired]; needed {
		return []byte(h.bootID() + "\n" + rebootRequired + " exists\n"), nil
	}
	return []byte(h.bootID() + "\n"), nil
}

// Boots counts the host's boots since the first.
func (h *Host) Boots() int { return h.boots }

// InstallUpdates installs PendingUpdates. A kernel asks for a reboot.
func (h *Host) InstallUpdates([]string) []func() error {
	return []func() error{func() error {
		if h.keepalived() {
			h.w.accuse("%s installs updates while it may hold the VIP", h.name)
		}
		if strings.Contains(string(h.Files[PendingUpdates].Content), "linux-image") {
			h.Put(rebootRequired, 0o644, "")
		}
		delete(h.Files, PendingUpdates)
		return nil
	}}
}

// Reboot stops a master's components, and sets the timer that reboots the host.
func (h *Host) Reboot(master bool, imminent string) (acts []func() error) {
	if master {
		acts = h.RestartControlPlane(true)
		acts = acts[:len(acts)-1] // the kubelet stays stopped
	}
	return append(acts, func() error {
		h.Put(imminent, 0o644, "")
		h.rebootSoon()
		return nil
	})
}

func (h *Host) rebootSoon() {
	h.rebooting = true
	h.w.going.Go(func() {
		<-time.After(2 * time.Second)
		h.w.mu.Lock()
		defer h.w.mu.Unlock()
		if h.rebooting {
			h.powerOff()
			h.w.inspect("the reboot of " + h.name)
		}
	})
}

// powerOffSoon leaves the host off until PowerOn.
func (h *Host) powerOffSoon() {
	boot := h.boots
	h.w.going.Go(func() {
		<-time.After(5 * time.Second)
		h.w.mu.Lock()
		defer h.w.mu.Unlock()
		if h.boots != boot {
			return
		}
		if h.running() != nil {
			h.w.accuse("%s powers off while its etcd runs", h.name)
		}
		h.gone = true
		h.endPower()
		h.w.acceptLosses()
	})
}

// StopComponents leaves the kubelet stopped.
func (h *Host) StopComponents(etcd bool) []func() error {
	ordered := func() error {
		if up := h.w.up(); etcd && len(up) > 0 {
			h.w.accuse("%s stops etcd while %s serves the API", h.name, up[0].name)
		}
		return nil
	}
	return append([]func() error{ordered}, h.RestartControlPlane(etcd)[:3]...)
}

// ScriptLog has a line for each run of a user's script: the boot, and whether the Node was cordoned.
const ScriptLog = "/var/log/script"

func (h *Host) runUsersScript(argv []string) error {
	if f := h.Files[argv[len(argv)-1]]; f.Mode&0o100 == 0 || strings.Contains(string(f.Content), "exit 1") {
		return h.failure(argv, 1, "the script fails")
	}
	spec, _ := h.w.API.Get("nodes", "", h.name)["spec"].(kubeapi.Object)
	h.Put(ScriptLog, 0o644, fmt.Sprintf("%s%s %v\n", h.Files[ScriptLog].Content, h.bootID(), spec["unschedulable"]))
	return nil
}
