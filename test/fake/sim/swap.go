package sim

import (
	"path"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/version"
	"sigs.k8s.io/yaml"
)

// SwapFiles simulates controlplane/swap_files.sh: one act for each file.
func (h *Host) SwapFiles(restart string, files []string, owed string) (acts []func() error) {
	around := h.RestartControlPlane(true)
	switch restart {
	case "kubelet":
		acts = around[:1:1]
	case "now", "leave":
		acts = around[:3:3]
	}
	for _, file := range files {
		acts = append(acts, func() error {
			staged := path.Join(path.Dir(file), "."+path.Base(file)+".ha-install")
			f, ok := h.Files[staged]
			if !ok {
				return h.failure([]string{"mv", staged, file}, 1, "no such file")
			}
			h.Files[file] = f
			delete(h.Files, staged)
			return nil
		})
	}
	if restart == "nothing" {
		return acts
	}
	return append(acts, around[3], func() error {
		if !h.meetsConditions("kubelet.service") { // its components stay down
			h.w.moveLeases(h)
		}
		h.publishRootCA()
		delete(h.Files, owed)
		return nil
	})
}

const rootCAFlag = "--root-ca-file="

// flagOf returns the value of a flag in a component's manifest, or "". name ends in "=".
func (h *Host) flagOf(component, name string) string {
	var pod corev1.Pod
	if yaml.Unmarshal(h.Files["/etc/kubernetes/manifests/"+component+".yaml"].Content, &pod) != nil || len(pod.Spec.Containers) != 1 {
		return ""
	}
	for _, arg := range pod.Spec.Containers[0].Command {
		if value, ok := strings.CutPrefix(arg, name); ok {
			return value
		}
	}
	return ""
}

// publishRootCA does for kube-system what this host's controller manager would do as the leader.
// A cluster that never had its CAs rotated has no such ConfigMap here.
func (h *Host) publishRootCA() {
	file := h.flagOf("kube-controller-manager", rootCAFlag)
	if file == "" || file == pkiDir+"/ca.crt" && h.w.API.Peek("configmaps", "kube-system", "kube-root-ca.crt") == nil {
		return
	}
	h.w.API.Set("configmaps", "kube-system", "kube-root-ca.crt", corev1.ConfigMap{Data: map[string]string{"ca.crt": string(h.Files[file].Content)}})
}

// apiVersion answers /version. Without emulation, an API server reports its own minor as emulated.
func (h *Host) apiVersion() version.Info {
	emulated := h.flagOf("kube-apiserver", "--emulated-version=")
	if emulated == "" {
		emulated = strings.TrimPrefix(h.apiRuns, "v")
	}
	parts := strings.Split(emulated+".", ".")
	return version.Info{GitVersion: h.apiRuns, EmulationMajor: parts[0], EmulationMinor: parts[1]}
}
