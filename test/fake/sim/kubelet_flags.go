package sim

import (
	"slices"
	"strings"

	"k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm/v1beta4"
	"sigs.k8s.io/yaml"
)

const kubeletFlagsFile = "/var/lib/kubelet/kubeadm-flags.env"

// writeKubeletFlags writes the flags of an InitConfiguration or JoinConfiguration, as kubeadm does.
func (h *Host) writeKubeletFlags(document string) {
	var config struct {
		NodeRegistration v1beta4.NodeRegistrationOptions
	}
	if err := yaml.Unmarshal([]byte(document), &config); err != nil {
		h.w.t.Errorf("sim: %s: kubeadm's configuration: %v", h.name, err)
	}
	var flags []string
	for _, arg := range config.NodeRegistration.KubeletExtraArgs {
		flags = append(flags, "--"+arg.Name+"="+arg.Value)
	}
	slices.Sort(flags)
	h.Put(kubeletFlagsFile, 0o644, `KUBELET_KUBEADM_ARGS="`+strings.Join(flags, " ")+"\"\n")
}

// readKubeletFlags notes the flags of a kubelet that starts. A real one exits without its --config-dir.
func (h *Host) readKubeletFlags() {
	flags := strings.Trim(strings.TrimPrefix(string(h.Files[kubeletFlagsFile].Content), "KUBELET_KUBEADM_ARGS="), "\"\n")
	h.unit("kubelet.service").Flags = flags
	for flag := range strings.FieldsSeq(flags) {
		if dir, is := strings.CutPrefix(flag, "--config-dir="); is && len(h.under(dir)) == 0 {
			h.w.t.Errorf("sim: %s: the kubelet starts with %s, which does not exist", h.name, flag)
		}
	}
}

func (h *Host) refusesKubeletFlags() bool {
	return strings.Contains(string(h.Files[kubeletFlagsFile].Content), "--no-such-flag")
}
