package sim

import (
	"slices"
	"strings"
	"time"
)

// UpgradeMaster upgrades a master. It renews certificates, stops the kubelet, replaces binaries and
// manifests, and starts the kubelet.
func (h *Host) UpgradeMaster(config, staged string, restart bool) []func() error {
	acts := []func() error{
		func() error { return h.beside(staged) },
		h.renew,
		h.note,
		func() error { return h.nameAPI(config) },
		func() error { h.halt("kubelet.service"); return nil },
		func() error { h.apiEnded = true; return nil },
		func() error { h.EndEtcd(); return nil },
		func() error { return h.settle(staged) },
		func() error { h.Reloaded = h.sums("/etc/systemd/system"); return nil },
	}
	if restart {
		acts = append(acts, func() error { return h.start(nil, "containerd.service") })
	}
	return append(acts,
		func() error { return h.EtcdManifest(config) },
		func() error { return h.ControlPlane(config) },
		func() error { return h.KubeletStart(config) },
		func() error { return h.Keep(config, "settings.yaml") },
		h.unnote,
	)
}

// exchanging marks an upgrade in progress.
const exchanging = "/var/lib/ha-install/owed/upgrade"

func (h *Host) note() error {
	h.Put(exchanging, 0o644, "")
	return nil
}

func (h *Host) unnote() error {
	delete(h.Files, exchanging)
	return nil
}

// UpgradeWorker upgrades a worker.
func (h *Host) UpgradeWorker(staged string, restart bool) []func() error {
	begun := false
	acts := []func() error{
		func() error { return h.beside(staged) },
		func() error { _, begun = h.Files[exchanging]; return h.note() },
		func() error {
			if h.w.leader() == nil {
				if !begun {
					delete(h.Files, exchanging)
				}
				return h.failure([]string{"kubeadm", "upgrade", "node"}, 1, "no API server answers")
			}
			h.Put("/var/lib/kubelet/config.yaml", 0o644, h.forKubelets())
			return nil
		},
		func() error { h.halt("kubelet.service"); return nil },
		func() error { return h.settle(staged) },
		func() error { h.Reloaded = h.sums("/etc/systemd/system"); return nil },
	}
	if restart {
		acts = append(acts, func() error { return h.start(nil, "containerd.service") })
	}
	return append(acts, func() error { return h.start(nil, "kubelet.service") }, h.unnote)
}

// renew simulates `kubeadm certs renew all`.
func (h *Host) renew() error {
	for _, l := range leaves {
		h.write(l, time.Now().Add(lifetime))
	}
	return nil
}

// besideSuffix is what new binaries are called beside the old ones.
const besideSuffix = ".ha-install"

// waiting returns the staged binaries. There are none unless staged is a directory.
func (h *Host) waiting(staged string) []string {
	return slices.DeleteFunc(h.under(staged), func(path string) bool { return path == staged })
}

// beside copies the staged binaries next to their destinations.
func (h *Host) beside(staged string) error {
	for _, path := range h.waiting(staged) {
		f := h.Files[path]
		h.Put(strings.TrimPrefix(path, staged)+besideSuffix, f.Mode, string(f.Content))
	}
	return nil
}

// settle renames the staged binaries into place.
func (h *Host) settle(staged string) error {
	for _, path := range h.waiting(staged) {
		at := strings.TrimPrefix(path, staged)
		f, ok := h.Files[at+besideSuffix]
		if !ok {
			return h.failure([]string{"mv", at + besideSuffix, at}, 1, "no such file")
		}
		h.Put(at, f.Mode, string(f.Content))
		delete(h.Files, at+besideSuffix)
	}
	return nil
}

// Copy copies a directory, unless there is a copy of it.
func (h *Host) Copy(from, to string) error {
	if len(h.under(to)) > 0 {
		return nil
	}
	for _, path := range h.under(from) {
		f := h.Files[path]
		h.Put(to+strings.TrimPrefix(path, from), f.Mode, string(f.Content))
	}
	return nil
}

// Runs are the versions of the API server and the kubelet that the host runs.
func (h *Host) Runs() (apiServer, kubelet string) { return h.apiRuns, h.kubeletRuns }

// Older takes "name version" pairs and returns the packages installed in an older version.
// Simulated versions are single digits.
func (h *Host) Older(args []string) []byte {
	var out []byte
	for i := 0; i+1 < len(args); i += 2 {
		if is, ok := h.PackageVersions[args[i]]; ok && h.Packages[args[i]] == installed && is < args[i+1] {
			out = append(out, args[i]+"\n"...)
		}
	}
	return out
}
