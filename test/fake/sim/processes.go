package sim

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
)

// crashes reports whether a component's manifest, or a file of the inventory that it names, has the text that
// Host.Rejects names for it.
func (h *Host) crashes(component string) bool {
	text, set := h.Rejects[component]
	if !set {
		return false
	}
	manifest := string(h.Files[manifestsDir+component+".yaml"].Content)
	return strings.Contains(manifest, text) || slices.ContainsFunc(h.under(inventory.MasterFilesDir), func(file string) bool {
		return strings.Contains(manifest, file) && strings.Contains(string(h.Files[file].Content), text)
	})
}

// container returns what runs for a component, or nil.
func (h *Host) container(component string) *corev1.Container {
	manifest, there := h.Files[manifestsDir+component+".yaml"]
	started := h.active("kubelet.service") || h.orphans
	if !there || !started || !h.podRuns(component) || component != "etcd" && h.apiEnded {
		return nil
	}
	if stuck, set := h.Stuck[component]; set {
		return &stuck
	}
	pod, known := h.w.pods[manifest.contentKey()]
	if !known { // cached, because gates ask again and again
		_ = yaml.Unmarshal(manifest.Content, &pod) // a damaged manifest has no container
		h.w.pods[manifest.contentKey()] = pod
	}
	if len(pod.Spec.Containers) == 0 {
		return nil
	}
	return &pod.Spec.Containers[0]
}

func containerID(component string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(component))) }

// StaticPods answers staticpod/observe.sh. A file that changed since the pods read it
// appears newer than they are.
func (h *Host) StaticPods(args []string) ([]byte, error) {
	const began = 1_700_000_000
	encode := base64.StdEncoding.EncodeToString
	var b strings.Builder
	fmt.Fprintln(&b, "now", began+1000)
	for _, file := range h.under(args[0]) {
		if path.Dir(file) == args[0] && !strings.HasPrefix(path.Base(file), ".") {
			fmt.Fprintln(&b, "manifest", encode(h.Files[file].Content), file)
		}
	}
	for _, component := range inventory.StaticPods {
		c := h.container(component)
		if c == nil {
			continue
		}
		command := slices.Concat(c.Command, c.Args)
		started := int64(began)
		if component == "kube-apiserver" {
			started -= int64(h.APIServerAge.Seconds())
		}
		fmt.Fprintln(&b, "process", started, containerID(component), encode([]byte(strings.Join(command, "\x00")+"\x00")))
		for _, arg := range command {
			name, file, _ := strings.Cut(arg, "=")
			f, there := h.Files[file]
			if !there || !slices.Contains([]string{"--audit-policy-file", "--audit-webhook-config-file", "--admission-control-config-file", "--encryption-provider-config"}, name) {
				continue
			}
			written := began - 100
			if strings.Contains(h.podsRead, file+" ") && !strings.Contains(h.podsRead, file+" "+f.sum()+"\n") {
				written = began + 100
			}
			fmt.Fprintln(&b, "written", written, file)
		}
	}
	return []byte(b.String()), nil
}

// containers answers `ctr containers ls`.
func (h *Host) containers() string {
	list := "CONTAINER IMAGE RUNTIME\n"
	for _, component := range inventory.StaticPods {
		if c := h.container(component); c != nil {
			list += containerID(component) + " " + c.Image + " io.containerd.runc.v2\n"
		}
	}
	return list
}
