package adopt

import (
	"context"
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

// RenderScript prints the static pods that the host's own kubeadm makes of the documents in $1.
const RenderScript = `set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
printf %s "$1" >"$dir/config"
export KUBEADM_INIT_DRYRUN_DIR="$dir"
kubeadm init phase etcd local --dry-run --config "$dir/config" >/dev/null
kubeadm init phase control-plane all --dry-run --config "$dir/config" >/dev/null
for file in $(find "$dir" -name '*.yaml'); do
	echo ---
	cat "$file"
done
`

// sections are the components' places in a ClusterConfiguration.
var sections = map[string][]string{
	"etcd": {"etcd", "local"}, "kube-apiserver": {"apiServer"}, "kube-controller-manager": {"controllerManager"}, "kube-scheduler": {"scheduler"},
}

// edit is how a static pod on a host differs from the one that the inventory gives it.
type edit struct {
	args    []inventory.Arg // every value of each flag that differs
	removed []string        // flags that the host lacks
	volumes []kubeadm.Volume
	image   string         // set if the host takes it from another repository
	patch   map[string]any // for everything else
}

// findEdits compares a master's static pods with the inventory's.
func findEdits(ctx context.Context, c *inventory.Cluster, f *foundHost) (map[string]edit, error) {
	documents, env, err := documentsWithoutEnv(c, f.Host)
	if err != nil {
		return nil, err
	}
	out, err := f.conn.Query(ctx, "sh", "-c", RenderScript, "render", string(documents))
	if err != nil {
		return nil, err
	}
	edits := map[string]edit{}
	for document := range strings.SplitSeq(strings.TrimPrefix(string(out), "---\n"), "\n---\n") {
		var wanted corev1.Pod
		if err := yaml.Unmarshal([]byte(document), &wanted); err != nil || len(wanted.Spec.Containers) != 1 {
			return nil, fmt.Errorf("kubeadm printed no static pod: %.80q", document)
		}
		component := wanted.Name
		wanted.Spec.Containers[0].Env = append(wanted.Spec.Containers[0].Env, env[component]...)
		if wanted, err = patched(wanted, c.Spec.Adopted.Patches[component]); err != nil {
			return nil, fmt.Errorf("spec.adopted.patches.%s: %w", component, err)
		}
		if is, there := f.pods[component]; there {
			if edits[component], err = compare(wanted, is); err != nil {
				return nil, err
			}
		}
	}
	return edits, nil
}

// documentsWithoutEnv separates the components' variables, which may be secret, from the documents that go into an argument.
func documentsWithoutEnv(c *inventory.Cluster, ih inventory.Host) ([]byte, map[string][]corev1.EnvVar, error) {
	plain := *c
	plain.Spec.Adopted = &inventory.Adoption{}
	plain.Spec.Kubeadm.ClusterConfiguration = cloneObject(c.Spec.Kubeadm.ClusterConfiguration)
	env := map[string][]corev1.EnvVar{}
	for component, path := range sections {
		section := objectAt(plain.Spec.Kubeadm.ClusterConfiguration, path...)
		var own []corev1.EnvVar
		convert(section["extraEnvs"], &own)
		env[component] = own
		delete(section, "extraEnvs")
	}
	documents, err := kubeadm.InitDocuments(&plain, ih, kubeadm.Init{})
	return documents, env, err
}

func patched(pod corev1.Pod, patch any) (out corev1.Pod, err error) {
	fields, given := patch.(map[string]any)
	if !given {
		return pod, nil
	}
	merged, err := strategicpatch.StrategicMergeMapPatch(cloneObject(pod), cloneObject(fields), &corev1.Pod{})
	if err == nil {
		err = runtime.DefaultUnstructuredConverter.FromUnstructured(merged, &out)
	}
	return out, err
}

// compare returns what must change for wanted to become is.
func compare(wanted, is corev1.Pod) (e edit, err error) {
	wanted, is = normalized(wanted), normalized(is)
	ours, theirs := &wanted.Spec.Containers[0], &is.Spec.Containers[0]
	flags, wantedFlags := parseFlags(slices.Concat(theirs.Command, theirs.Args)), parseFlags(ours.Command)
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		if !slices.Equal(flags[name], wantedFlags[name]) {
			for _, value := range flags[name] {
				e.args = append(e.args, inventory.Arg{Name: name, Value: value})
			}
		}
	}
	e.removed = slices.DeleteFunc(slices.Sorted(maps.Keys(wantedFlags)), func(name string) bool { return flags[name] != nil })
	if theirs.Image != ours.Image {
		e.image = theirs.Image
	}
	theirs.Command, theirs.Args, theirs.Image = ours.Command, ours.Args, ours.Image
	if is.Name != "etcd" { // which has no extraVolumes
		e.volumes = takeAddedVolumes(&is, wanted)
	}
	e.patch, err = strategicpatch.CreateTwoWayMergeMapPatch(cloneObject(wanted), cloneObject(is), &corev1.Pod{})
	dropOrder(e.patch)
	return e, err
}

// trustStores are the volumes that kubeadm adds if the host has their directories.
var trustStores = regexp.MustCompile(`^(ca-certs|etc-pki.*|(etc|usr-.*)-ca-certificates)$`)

// normalized drops what depends on when and by whom a manifest was written: order, defaults, tag and trust stores.
func normalized(pod corev1.Pod) corev1.Pod {
	pod = *pod.DeepCopy()
	c := &pod.Spec.Containers[0]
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

// parseFlags returns the values of each flag, except those that only etcd's first start reads.
func parseFlags(words []string) map[string][]string {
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

// describe names the differences. It leaves out the values of a patch, which may be secret.
func (e edit) describe() (parts []string) {
	for _, arg := range e.args {
		parts = append(parts, "--"+arg.Name+"="+arg.Value)
	}
	for _, name := range e.removed {
		parts = append(parts, "no --"+name)
	}
	for _, v := range e.volumes {
		parts = append(parts, "volume "+v.HostPath)
	}
	if e.image != "" {
		parts = append(parts, "image "+e.image)
	}
	return append(parts, fieldPaths("", e.patch)...)
}

// fieldPaths returns the dotted paths of an object's values. It looks into a list of containers.
func fieldPaths(prefix string, object map[string]any) (paths []string) {
	for _, key := range slices.Sorted(maps.Keys(object)) {
		inner, nested := object[key].(map[string]any)
		if list, _ := object[key].([]any); key == "containers" && len(list) == 1 {
			inner, nested = list[0].(map[string]any)
			inner = maps.Clone(inner)
			delete(inner, "name")
		}
		if nested && len(inner) > 0 {
			paths = append(paths, fieldPaths(prefix+key+".", inner)...)
		} else {
			paths = append(paths, prefix+key)
		}
	}
	return paths
}

// convert copies between types with the same JSON form. The values were all decoded or validated before.
func convert(from, to any) {
	data, _ := json.Marshal(from)
	_ = json.Unmarshal(data, to)
}

func cloneObject(v any) (object map[string]any) {
	if convert(v, &object); object == nil {
		return map[string]any{}
	}
	return object
}

// objectAt returns the nested object, and creates it if need be.
func objectAt(m map[string]any, path ...string) map[string]any {
	for _, key := range path {
		inner, there := m[key].(map[string]any)
		if !there {
			inner = map[string]any{}
			m[key] = inner
		}
		m = inner
	}
	return m
}
