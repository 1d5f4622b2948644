package sim

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// offDir has a file for each kernel setting that somebody has turned off.
const offDir = "/run/sysctls-off/"

// TurnOff sets a kernel setting to 0, until the boot's files are loaded again.
func (h *Host) TurnOff(key string) { h.Put(offDir+strings.ReplaceAll(key, ".", "/"), 0o600, "0") }

// Switches answers declared/kernel.sh.
func (h *Host) Switches(keys []string) (out []byte, _ error) {
	for _, key := range keys {
		if _, off := h.Files[offDir+key]; off {
			out = fmt.Appendln(out, "off", key)
		}
	}
	for _, file := range h.under("/etc/sysctl.d") {
		for line := range strings.Lines(string(h.Files[file].Content)) {
			if strings.HasPrefix(line, "net.") && strings.Contains(line, "forward") {
				out = fmt.Append(out, file+":"+line)
			}
		}
	}
	return out, nil
}

// PauseImage is the only image that simulated containers hold on to.
const PauseImage = "registry.k8s.io/pause:1"

// Software answers declared/software.sh.
func (h *Host) Software(args []string) (out []byte, _ error) {
	for _, name := range args[1:] {
		if _, there := h.Files[ProgramFile(name)]; !there && h.Packages[name] != installed {
			out = fmt.Appendln(out, "lacks", name)
		}
	}
	if args[0] == "yes" && h.lacksPlugins() {
		return out, h.withoutPlugins([]string{"ctr"})
	}
	if args[0] == "yes" && h.hasContainerd() {
		if h.active("kubelet.service") {
			out = fmt.Appendln(out, containerID("sandbox"), PauseImage, "io.containerd.runc.v2")
		}
		out = fmt.Appendln(out, "--\n"+strings.Join(slices.Sorted(maps.Keys(h.Images)), "\n"))
	}
	return out, nil
}

// ProgramFile returns the file that stands for a program. In the simulator's bundles, containerd's stands for its helpers too.
func ProgramFile(name string) string {
	switch {
	case name == "ctr", strings.HasPrefix(name, "containerd-shim"), strings.HasPrefix(name, "/opt/cni/"):
		return "/usr/local/bin/containerd"
	case path.IsAbs(name):
		return name
	}
	return "/usr/local/bin/" + name
}

// RenderRecord answers drift/render.sh.
func (h *Host) RenderRecord(args []string) ([]byte, error) {
	documents := string(h.Files[args[0]].Content)
	phases, release := args[1:], "kubernetesVersion: "+h.programVersion("kubeadm")+"\n"
	if len(phases) > 0 {
		return h.render(documents, phases...)
	}
	if strings.Contains(documents, release) {
		return []byte(release), nil
	}
	return nil, nil
}
