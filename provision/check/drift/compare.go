package drift

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// Sections are the components' places in a ClusterConfiguration.
var Sections = map[string][]string{
	"etcd": {"etcd", "local"}, "kube-apiserver": {"apiServer"}, "kube-controller-manager": {"controllerManager"}, "kube-scheduler": {"scheduler"},
}

// trustStores are the volumes that kubeadm adds if the host has their directories.
var trustStores = regexp.MustCompile(`^(ca-certs|etc-pki.*|(etc|usr-.*)-ca-certificates)$`)

// Edit is how a static pod on a host differs from the one that kubeadm would write.
type Edit struct {
	Args    []inventory.Arg // every value of each flag that differs
	Removed []string        // flags that the host lacks
	Volumes []kubeadm.Volume
	Image   string         // set if the host takes it from another repository
	Patch   map[string]any // for everything else
}

// Patched returns the pod with a strategic merge patch, which may be nil.
func Patched(pod corev1.Pod, patch any) (out corev1.Pod, err error) {
	fields, given := patch.(map[string]any)
	if !given {
		return pod, nil
	}
	merged, err := strategicpatch.StrategicMergeMapPatch(Object(pod), Object(fields), &corev1.Pod{})
	if err == nil {
		err = runtime.DefaultUnstructuredConverter.FromUnstructured(merged, &out)
	}
	return out, err
}

// Compare returns what must change for wanted to become is.
func Compare(wanted, is corev1.Pod) (e Edit, err error) {
	wanted, is = normalized(wanted), normalized(is)
	ours, theirs := &wanted.Spec.Containers[0], &is.Spec.Containers[0]
	flags, wantedFlags := ParseFlags(slices.Concat(theirs.Command, theirs.Args)), ParseFlags(ours.Command)
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		if !slices.Equal(flags[name], wantedFlags[name]) {
			for _, value := range flags[name] {
				e.Args = append(e.Args, inventory.Arg{Name: name, Value: value})
			}
		}
	}
	e.Removed = slices.DeleteFunc(slices.Sorted(maps.Keys(wantedFlags)), func(name string) bool { return flags[name] != nil })
	if theirs.Image != ours.Image {
		e.Image = theirs.Image
	}
	theirs.Command, theirs.Args, theirs.Image = ours.Command, ours.Args, ours.Image
	if is.Name != "etcd" { // which has no extraVolumes
		e.Volumes = takeAddedVolumes(&is, wanted)
	}
	e.Patch, err = strategicpatch.CreateTwoWayMergeMapPatch(Object(wanted), Object(is), &corev1.Pod{})
	dropOrder(e.Patch)
	return e, err
}

// normalized drops what depends on when and by whom a manifest was written: order, defaults, our probes, tag and trust stores.
func normalized(pod corev1.Pod) corev1.Pod {
	pod = *pod.DeepCopy()
	c := &pod.Spec.Containers[0]
	kubeadm.ResetProbes(c)
	if i := strings.LastIndex(c.Image, ":"); i > strings.LastIndex(c.Image, "/") {
		c.Image = c.Image[:i]
	}
	pod.Spec.Volumes = slices.DeleteFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return trustStores.MatchString(v.Name) })
	c.VolumeMounts = slices.DeleteFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return trustStores.MatchString(m.Name) })
	for _, v := range pod.Spec.Volumes {
		if v.HostPath != nil && v.HostPath.Type == nil {
			v.HostPath.Type = new(corev1.HostPathUnset)
		}
	}
	slices.SortFunc(pod.Spec.Volumes, func(a, b corev1.Volume) int { return strings.Compare(a.Name, b.Name) })
	slices.SortFunc(c.VolumeMounts, func(a, b corev1.VolumeMount) int { return strings.Compare(a.MountPath, b.MountPath) })
	slices.SortFunc(c.Env, func(a, b corev1.EnvVar) int { return strings.Compare(a.Name, b.Name) })
	return pod
}

// ParseFlags returns the values of each flag, except those that only etcd's first start reads.
func ParseFlags(words []string) map[string][]string {
	flags := map[string][]string{}
	for i, word := range words {
		name, value, valued := strings.Cut(strings.TrimLeft(word, "-"), "=")
		switch {
		case !strings.HasPrefix(word, "-"), name == "initial-cluster", name == "initial-cluster-state":
			continue
		case valued:
		case i+1 < len(words) && !strings.HasPrefix(words[i+1], "-"):
			value = words[i+1]
		default:
			value = "true"
		}
		flags[name] = append(flags[name], value)
	}
	return flags
}

// takeAddedVolumes moves out of is the volumes that wanted lacks, and that extraVolumes can express.
func takeAddedVolumes(is *corev1.Pod, wanted corev1.Pod) (added []kubeadm.Volume) {
	c := &is.Spec.Containers[0]
	is.Spec.Volumes = slices.DeleteFunc(is.Spec.Volumes, func(v corev1.Volume) bool {
		i := slices.IndexFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool {
			return reflect.DeepEqual(m, corev1.VolumeMount{Name: v.Name, MountPath: m.MountPath, ReadOnly: m.ReadOnly})
		})
		if i < 0 || v.HostPath == nil || slices.ContainsFunc(wanted.Spec.Volumes, func(w corev1.Volume) bool { return w.Name == v.Name }) {
			return false
		}
		mount := kubeadm.Volume{Name: v.Name, HostPath: v.HostPath.Path, PathType: *v.HostPath.Type, MountPath: c.VolumeMounts[i].MountPath, ReadOnly: c.VolumeMounts[i].ReadOnly}
		added, c.VolumeMounts = append(added, mount), slices.Delete(c.VolumeMounts, i, i+1)
		return true
	})
	return added
}

// dropOrder removes a patch's directives about the order of lists.
func dropOrder(patch any) {
	switch patch := patch.(type) {
	case map[string]any:
		for key, value := range patch {
			if dropOrder(value); strings.HasPrefix(key, "$setElementOrder/") {
				delete(patch, key)
			}
		}
	case []any:
		for _, item := range patch {
			dropOrder(item)
		}
	}
}

// Describe names the differences. It leaves out the values of a patch, which may be secret.
func (e Edit) Describe() (parts []string) {
	for _, arg := range e.Args {
		parts = append(parts, "--"+arg.Name+"="+arg.Value)
	}
	for _, name := range e.Removed {
		parts = append(parts, "no --"+name)
	}
	for _, v := range e.Volumes {
		parts = append(parts, "volume "+v.HostPath)
	}
	if e.Image != "" {
		parts = append(parts, "image "+e.Image)
	}
	return append(parts, FieldPaths("", e.Patch)...)
}

// FieldPaths returns the dotted paths of an object's values. It looks into a list of containers.
func FieldPaths(prefix string, object map[string]any) (paths []string) {
	for _, key := range slices.Sorted(maps.Keys(object)) {
		inner, nested := object[key].(map[string]any)
		if list, _ := object[key].([]any); key == "containers" && len(list) == 1 {
			inner, nested = list[0].(map[string]any)
			inner = maps.Clone(inner)
			delete(inner, "name")
		}
		if nested && len(inner) > 0 {
			paths = append(paths, FieldPaths(prefix+key+".", inner)...)
		} else {
			paths = append(paths, prefix+key)
		}
	}
	return paths
}

// Object returns a copy of a decoded or validated value in its JSON form.
func Object(v any) (object map[string]any) {
	data, _ := json.Marshal(v)
	if _ = json.Unmarshal(data, &object); object == nil {
		return map[string]any{}
	}
	return object
}

// Pods reads the static pods of a dry run, each after a line "---".
func Pods(out []byte) (all []corev1.Pod, _ error) {
	for document := range strings.SplitSeq(strings.TrimPrefix(string(out), "---\n"), "\n---\n") {
		var pod corev1.Pod
		if err := yaml.Unmarshal([]byte(document), &pod); err != nil || len(pod.Spec.Containers) == 0 {
			return nil, fmt.Errorf("kubeadm printed no static pod: %.80q", document)
		}
		all = append(all, pod)
	}
	return all, nil
}
