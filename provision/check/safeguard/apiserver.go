package safeguard

import (
	"encoding/json"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// apiServer is what decides an API server's safeguards.
type apiServer struct {
	flags  map[string]string // the last value of each
	mounts map[string]string // host paths, by their paths in the container
}

func newAPIServer() apiServer {
	return apiServer{flags: map[string]string{}, mounts: map[string]string{templates.PKIDir: templates.PKIDir}}
}

// set follows Kubernetes' flag library, which reads "_" in a name as "-".
func (a apiServer) set(name, value string) { a.flags[strings.ReplaceAll(name, "_", "-")] = value }

// hostPath returns where a file of the container is on the host, or "" if no volume has it.
func (a apiServer) hostPath(file string) string {
	file = path.Join("/", file)
	for mount := file; mount != "/"; mount = path.Dir(mount) {
		if at, found := a.mounts[mount]; found {
			return path.Join(at, strings.TrimPrefix(file, mount))
		}
	}
	return ""
}

// add takes the flags and volumes of a pod, or of a patch of one.
func (a apiServer) add(pod corev1.PodSpec) {
	for _, c := range pod.Containers[:min(1, len(pod.Containers))] { // any others are sidecars
		words := slices.Concat(c.Command, c.Args)
		for i, word := range words {
			name, value, joined := strings.Cut(word, "=")
			if !joined && i+1 < len(words) && !strings.HasPrefix(words[i+1], "-") {
				value = words[i+1]
			}
			if name, isFlag := strings.CutPrefix(name, "--"); isFlag {
				a.set(name, value)
			}
		}
		for _, m := range c.VolumeMounts {
			if i := slices.IndexFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Name == m.Name && v.HostPath != nil }); i >= 0 {
				a.mounts[path.Clean(m.MountPath)] = path.Join(pod.Volumes[i].HostPath.Path, m.SubPath)
			}
		}
	}
}

func fromManifest(manifest []byte) (apiServer, error) {
	var pod corev1.Pod
	if err := yaml.Unmarshal(manifest, &pod); err != nil {
		return apiServer{}, err
	}
	if len(pod.Spec.Containers) == 0 {
		return apiServer{}, errors.New("the manifest has no container")
	}
	a := newAPIServer()
	a.add(pod.Spec)
	return a, nil
}

// fromConfiguration reads a ClusterConfiguration. Older versions of it have the flags as a map.
func fromConfiguration(document []byte) (apiServer, error) {
	var doc struct {
		APIServer struct {
			ExtraArgs    json.RawMessage
			ExtraVolumes []kubeadm.Volume
		}
	}
	if err := yaml.Unmarshal(document, &doc); err != nil {
		return apiServer{}, err
	}
	a := newAPIServer()
	for _, v := range doc.APIServer.ExtraVolumes {
		a.mounts[path.Clean(v.MountPath)] = path.Clean(v.HostPath)
	}
	var list []inventory.Arg
	var byName map[string]string
	if args := doc.APIServer.ExtraArgs; len(args) > 0 && json.Unmarshal(args, &list) != nil {
		if err := json.Unmarshal(args, &byName); err != nil {
			return a, errors.New("apiServer.extraArgs is not a list of flags")
		}
	}
	maps.Copy(a.flags, byName)
	for _, arg := range list {
		a.set(arg.Name, arg.Value)
	}
	return a, nil
}

// wish is the API server that an inventory describes.
type wish struct {
	apiServer
	emptied bool // an empty section has removed all its extra flags
}

func wantedBy(c *inventory.Cluster) (wish, error) {
	document, err := kubeadm.ClusterConfiguration(c, true)
	if err != nil {
		return wish{}, err
	}
	a, err := fromConfiguration(document)
	if err == nil && c.IsAdopted() {
		var patch corev1.Pod
		if text, err := json.Marshal(c.Spec.Adopted.Patches["kube-apiserver"]); err == nil && json.Unmarshal(text, &patch) == nil { // kubeadm reports a bad one
			a.add(patch.Spec)
		}
	}
	return wish{a, kubeadm.EmptyAPIServerFlags(c) != ""}, err
}
