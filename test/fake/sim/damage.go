package sim

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

const (
	kubeletUnit    = "kubelet.service"
	containerdUnit = "containerd.service"
	kubeletConf    = "/etc/kubernetes/kubelet.conf"
)

// Damage takes one item of its declaration from a host, by the item's kind and name. What runs there goes on
// running. From then on the host's daemons start only with all that they need, and its Node follows its kubelet.
// It fails for an item that the host does not have.
func (w *World) Damage(name, kind, item string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.hosts[name]
	if !h.takeAway(kind, item) {
		return fmt.Errorf("%s has no %s %s", name, kind, item)
	}
	h.damaged = true
	w.acceptLosses()
	return nil
}

func (h *Host) takeAway(kind, name string) (had bool) {
	switch kind {
	case "unit":
		if path.Ext(name) == "" {
			name += ".service"
		}
		if u := h.Units[name]; u != nil {
			had, u.Enabled = u.Enabled, false
		}
	case "kernel setting":
		h.TurnOff(name)
		had = true
	case "image":
		for ref := range h.Images {
			if strings.HasPrefix(ref, name+":") {
				delete(h.Images, ref)
				had = true
			}
		}
	case "program", "package":
		if h.Packages[name] == "" {
			return h.takeAway("file", ProgramFile(name))
		}
		delete(h.Packages, name)
		had = true
	case "file":
		if f, there := h.Files[name]; there && name == haproxyConfig {
			h.takenSettings = f
		}
		_, had = h.Files[name]
		delete(h.Files, name)
	}
	return had
}

// PutBack gives a host a file that Damage has taken, and starts the daemons that a boot would start.
func (w *World) PutBack(name, path string, f File) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.hosts[name]
	h.Files[path] = f
	h.Reloaded = h.sums("/etc/systemd/system")
	for _, unit := range []string{containerdUnit, kubeletUnit} {
		if u := h.Units[unit]; u != nil && u.Enabled && !u.Active && !h.off {
			_ = h.start(nil, unit) // status shows a failure
		}
	}
	w.acceptLosses()
}

// Ailments says what Damage and Fill have done to the service of these Nodes, and is not mended yet.
func (w *World) Ailments(nodes []string) (all []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, name := range nodes {
		if h := w.hosts[name]; h.damaged && w.nodeUID(name) != "" && !h.active(kubeletUnit) {
			all = append(all, "the kubelet of "+name+" does not run")
		}
	}
	if len(w.etcd.space.full) > 0 {
		all = append(all, "etcd is full")
	}
	return all
}

// Crash ends a daemon, which systemd then starts again if it can.
func (w *World) Crash(name, unit string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.hosts[name]
	if h.active(unit) {
		h.halt(unit)
		_ = h.start(nil, unit) // nobody waits for it
	}
	w.acceptLosses()
}

// lacksToRun reports whether a daemon of a damaged host would exit at once.
func (h *Host) lacksToRun(unit string) bool {
	needs := map[string][]string{
		kubeletUnit:    {ProgramFile("kubelet"), kubeletConf},
		containerdUnit: {ProgramFile("containerd")},
		haproxyUnit:    {haproxyConfig, "/etc/haproxy/kubernetes-ca.crt"},
	}
	gone := func(file string) bool { return h.Files[file].Content == nil }
	return h.damaged && (slices.ContainsFunc(needs[unit], gone) || unit == kubeletUnit && !h.active(containerdUnit))
}

// failToStart leaves the unit to systemd's Restart=. The kubelet's does not notify, so its start succeeds.
func (h *Host) failToStart(argv []string, unit string) error {
	h.halt(unit)
	h.unit(unit).retries = true
	if unit == kubeletUnit {
		return nil
	}
	return h.failure(argv, 1, "Job for "+unit+" failed because the control process exited with error code.")
}

// complaint is what a daemon says that exits for lack of a file or of its runtime.
func (h *Host) complaint(unit string) string {
	const failed = `E0101 00:00:00.000000 9 run.go:72] "command failed" err="failed to run Kubelet: `
	switch u := h.Units[unit]; {
	case u == nil || !u.retries:
		return ""
	case unit == haproxyUnit && h.Files[haproxyConfig].Content == nil:
		return "[ALERT]    (9) : config : Cannot open configuration file/directory " + haproxyConfig + " : No such file or directory"
	case unit == haproxyUnit:
		return "[ALERT]    (9) : config : Fatal errors found in configuration."
	case unit == kubeletUnit && h.Files[kubeletConf].Content == nil:
		return failed + `unable to load bootstrap kubeconfig: stat /etc/kubernetes/bootstrap-kubelet.conf: no such file or directory"`
	case unit == kubeletUnit:
		return failed + `validate service connection: dial unix /run/containerd/containerd.sock: connect: no such file or directory"`
	}
	return ""
}

// restarts is systemd's NRestarts of the kubelet.
func (h *Host) restarts() int {
	const many = 20
	if u := h.Units[kubeletUnit]; u != nil && u.retries {
		return many
	}
	return h.KubeletDies
}

// reconcile does what systemd, the node controller and the scheduler do by themselves.
func (w *World) reconcile() {
	for _, h := range w.hosts {
		if h.damaged {
			h.retryUnits()
			h.followKubelet()
		}
	}
	w.replaceOwners()
	w.runGuard()
}

func (h *Host) retryUnits() {
	for _, unit := range slices.Sorted(maps.Keys(h.Units)) {
		if h.Units[unit].retries && !h.lacksToRun(unit) {
			_ = h.start(nil, unit) // nobody waits for it
		}
	}
}

const (
	kubeletSilent = "Kubelet stopped posting node status."
	runtimeDown   = "container runtime is down"
)

// followKubelet sets the Node's condition Ready, without the node controller's grace period.
func (h *Host) followKubelet() {
	stored := h.w.API.Get("nodes", "", h.name)
	if stored == nil || !h.w.takesWrites() {
		return
	}
	var n corev1.Node
	typed(stored, &n)
	now := corev1.NodeCondition{Type: corev1.NodeReady, Status: corev1.ConditionTrue}
	switch {
	case !h.active(kubeletUnit), h.cutOffByOlderDisk():
		now.Status, now.Reason, now.Message = corev1.ConditionUnknown, "NodeStatusUnknown", kubeletSilent
	case !h.active(containerdUnit), string(h.Files[containerdConfig].Content) == dockersConfig:
		now.Status, now.Reason, now.Message = corev1.ConditionFalse, "KubeletNotReady", runtimeDown
	}
	if was := n.Status.Conditions[0]; was.Message != now.Message && was.Message != noNetwork {
		n.Status.Conditions[0] = now
		h.w.API.Set("nodes", "", h.name, n)
	}
}
