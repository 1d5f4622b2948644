package sim

import (
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/templates"
)

// unitStates answers systemctl show. Services are named without their suffix.
func (h *Host) unitStates(names []string) string {
	var blocks []string
	for _, name := range names {
		active, file := "inactive", "disabled"
		if path.Ext(name) == "" {
			name += ".service"
		}
		u := h.Units[name]
		if u != nil && u.Active {
			active = "active"
		}
		if _, known := h.exists(name); !known {
			file = ""
		} else if u != nil && u.Enabled {
			file = "enabled"
		}
		load := "loaded"
		if file == "" {
			load = "not-found"
		}
		blocks = append(blocks, "ActiveState="+active+"\nUnitFileState="+file+"\nLoadState="+load+"\n"+h.restartProperties(name))
	}
	return strings.Join(blocks, "\n")
}

func (h *Host) systemctl(argv []string) error {
	units := slices.DeleteFunc(slices.Clone(argv[2:]), func(a string) bool { return strings.HasPrefix(a, "-") })
	now := slices.Contains(argv, "--now")
	if argv[1] == "daemon-reload" {
		h.Reloaded = h.sums("/etc/systemd/system")
		return nil
	}
	for _, unit := range units {
		if !strings.Contains(unit, ".") {
			unit += ".service"
		}
		var err error
		switch argv[1] {
		case "start":
			if u := h.Units[unit]; u != nil && u.Active {
				continue
			}
			err = h.start(argv, unit)
		case "try-restart":
			if h.active(unit) {
				err = h.start(argv, unit)
			}
		case "restart", "reload-or-restart":
			err = h.start(argv, unit)
		case "enable":
			if err = h.enable(argv, unit); err == nil && now && !h.active(unit) {
				err = h.start(argv, unit)
			}
		case "stop":
			if _, ok := h.exists(unit); !ok {
				return h.failure(argv, 5, "Unit "+unit+" not loaded.")
			}
			h.halt(unit)
		case "disable":
			if _, ok := h.exists(unit); !ok {
				return h.failure(argv, 1, "Unit file "+unit+" does not exist.")
			}
			if u := h.Units[unit]; u != nil {
				u.Enabled = false
			}
			if now {
				h.halt(unit)
			}
		default:
			return h.unknown(argv)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// exists reports whether systemd knows the unit.
func (h *Host) exists(unit string) (unitKind, bool) {
	kind, known := h.w.units[unit]
	if !known {
		h.w.t.Errorf("sim: %s: unknown unit %s", h.name, unit)
		return kind, false
	}
	for _, p := range kind.needs {
		if h.damaged && !strings.HasPrefix(p, "/etc/systemd/") { // a unit outlives its program
			continue
		}
		if _, ok := h.Files[p]; !ok || strings.HasPrefix(p, "/etc/systemd/") && !strings.Contains(h.Reloaded, p+" ") {
			return kind, false
		}
	}
	return kind, kind.from == "" || h.Packages[kind.from] == installed
}

func (h *Host) start(argv []string, unit string) error {
	kind, ok := h.exists(unit)
	if !ok {
		return h.failure(argv, 5, "Unit "+unit+" not found")
	}
	if unit == templates.BackupService { // it ends by itself, and the simulator takes no scheduled backup
		return nil
	}
	u := h.unit(unit)
	unconfigured := unit == "keepalived.service" && len(h.Files["/etc/keepalived/keepalived.conf"].Content) == 0 // a condition of Debian's unit
	if unconfigured || !h.meetsConditions(unit) {
		h.halt(unit)
		return nil
	}
	if h.lacksToRun(unit) {
		return h.failToStart(argv, unit)
	}
	u.retries = false
	if unit == "kubelet.service" && (h.KubeletDies > 0 || h.refusesKubeletFlags()) {
		u.Active, u.Runs = false, "" // systemctl start still succeeds
		return nil
	}
	if _, configured := h.Files["/var/lib/kubelet/config.yaml"]; unit == "kubelet.service" && !configured {
		return nil // systemd keeps restarting it
	}
	h.waits = h.waits || unit == "kubelet.service" && !h.etcdProcess()
	u.Active, u.Runs = true, h.configOf(kind)
	if unit == haproxyUnit {
		h.drained = map[string]bool{} // a new process
	}
	u.peers, u.router = peersIn(string(h.Files["/etc/keepalived/keepalived.conf"].Content))
	u.source = sourceIn(h.Files[keepalivedConfig].Content)
	u.addresses = h.addressesIn(unit)
	if unit == "kubelet.service" {
		h.startPods()
		h.renewTokens()
	}
	return nil
}

func (h *Host) enable(argv []string, unit string) error {
	if _, ok := h.exists(unit); !ok {
		return h.failure(argv, 1, "Unit "+unit+" does not exist")
	}
	h.unit(unit).Enabled = true
	return nil
}

// halt stops a unit. Containers outlive the kubelet.
func (h *Host) halt(unit string) {
	if u := h.Units[unit]; u != nil {
		h.orphans = h.orphans || unit == "kubelet.service" && u.Active
		u.Active, u.Runs, u.retries = false, "", false
	}
}

func (h *Host) unit(name string) *Unit {
	if h.Units[name] == nil {
		h.Units[name] = &Unit{}
	}
	return h.Units[name]
}

// meetsConditions knows only that a drop-in may forbid a file.
func (h *Host) meetsConditions(unit string) bool {
	for _, p := range h.under("/etc/systemd/system/" + unit + ".d") {
		_, file, _ := strings.Cut(string(h.Files[p].Content), "ConditionPathExists=!")
		if _, there := h.Files[strings.TrimSpace(file)]; there && strings.Contains(h.Reloaded, p+" ") {
			return false
		}
	}
	return true
}
