package sim

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/templates"
)

// AdoptionFacts simulates adopt's questions to a node.
func (h *Host) AdoptionFacts([]string) ([]byte, error) {
	lines := []string{"kubeadm=" + h.programVersion("kubeadm"), "start=" + templates.KubeletArguments}
	if h.Packages["kubelet"] == installed {
		lines = append(lines, "packaged=yes")
	}
	if _, flags, found := strings.Cut(string(h.Files["/var/lib/kubelet/kubeadm-flags.env"].Content), `ARGS="`); found {
		lines = append(lines, "flags="+strings.TrimSuffix(flags, "\"\n"))
	}
	for _, file := range h.under("/etc/kubernetes/manifests") {
		lines = append(lines, "manifest="+path.Base(file))
	}
	return []byte(strings.Join(lines, "\n") + "\n"), nil
}

// Render simulates a dry run of the kubeadm phases that write the static pods.
func (h *Host) Render(args []string) ([]byte, error) {
	return h.render(args[0], "etcd local", "control-plane all")
}

func (h *Host) render(documents string, phases ...string) (out []byte, err error) {
	files := h.Files
	defer func() { h.Files = files }()
	h.Files = maps.Clone(files)
	h.remove("/etc/kubernetes/manifests")
	h.Put("/tmp/config", 0o600, documents)
	if !strings.Contains(documents, "kubernetesVersion: "+h.programVersion("kubeadm")+"\n") {
		return nil, h.failure([]string{"kubeadm"}, 1, "this version of kubeadm does not support that release")
	}
	err = h.Manifests("/tmp/config")
	for _, file := range h.under("/etc/kubernetes/manifests") {
		phase := "control-plane all"
		if strings.HasSuffix(file, "/etcd.yaml") {
			phase = "etcd local"
		}
		if slices.Contains(phases, phase) {
			out = append(append(out, "---\n"...), h.Files[file].Content...)
		}
	}
	return out, err
}

// HasKubernetesPackages makes the host's programs of Kubernetes belong to packages.
func (h *Host) HasKubernetesPackages(release string) {
	for _, name := range []string{"kubeadm", "kubelet"} {
		h.Packages[name], h.PackageVersions[name] = installed, strings.TrimPrefix(release, "v")
	}
}

// KubernetesPackages simulates an upgrade of those packages. It takes a mode, a version and their names.
func (h *Host) KubernetesPackages(args []string) (acts []func() error) {
	for _, name := range args[2:] {
		acts = append(acts, func() error {
			if args[0] == "install" {
				h.PackageVersions[name] = args[1]
				h.Put("/usr/local/bin/"+name, 0o755, "the program "+name+" v"+args[1])
			}
			return nil
		})
	}
	return acts
}

// Forget deletes a directory, as if it had never been there.
func (h *Host) Forget(dir string) { h.remove(dir) }

// ConfigureRuntime restarts containerd with another configuration.
func (h *Host) ConfigureRuntime(config string) error {
	h.Put(templates.ContainerdConfigPath, 0o644, config)
	return h.start(nil, "containerd.service")
}
