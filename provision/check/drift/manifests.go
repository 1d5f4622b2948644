package drift

import (
	"context"
	"embed"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/staticpod"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

//go:embed *.sh
var scripts embed.FS

// renderScript prints the static pods that a master was given.
var renderScript = shell.Script(scripts, "drift/render.sh", nil)

// SignsOfEdits are the paths that Manifests looks at first.
func SignsOfEdits() []string {
	paths := []string{layout.SettingsFile, kubehost.InitConfig, layout.UpgradeMarkerFile}
	for _, component := range inventory.StaticPods {
		paths = append(paths, staticpod.Path(component))
	}
	return paths
}

// ManifestOf is the Where of the findings in a static pod's manifest.
func ManifestOf(component string) string { return "the manifest of " + component }

// Manifests compares a master's manifests with those that it was last given. It leaves out the settings that the
// inventory has now. Status has little time for runs of kubeadm, so unless thorough, it trusts the manifests that
// were written together with their record.
func Manifests(ctx context.Context, h host.Reader, c *inventory.Cluster, ih inventory.Host, thorough bool) ([]Finding, error) {
	seen, err := h.Stat(ctx, SignsOfEdits()...)
	record := declared.Record(seen)
	phases := phasesInDoubt(seen, record, thorough)
	if err != nil || seen[record].Size == 0 || seen[layout.UpgradeMarkerFile].Sum != "" || len(phases) == 0 {
		return nil, err
	}
	m, err := staticpod.Read(ctx, h, ih)
	if err != nil || len(m.Manifests) == 0 {
		return nil, err
	}
	var all []Finding
	out, err := render(ctx, h, record, phases...)
	if err == nil {
		all, err = judgeAll(c, out, m)
	}
	if err == nil && len(all) == 0 {
		return nil, nil
	}
	// A kubeadm of another release writes other pods, or none.
	if release, err := render(ctx, h, record); len(release) == 0 {
		return nil, err
	}
	return all, err
}

func render(ctx context.Context, h host.Reader, record string, phases ...string) ([]byte, error) {
	return h.Query(ctx, append([]string{"sh", "-c", renderScript, "ha-install-render", record}, phases...)...)
}

func judgeAll(c *inventory.Cluster, rendered []byte, m staticpod.Master) (all []Finding, _ error) {
	given, err := Pods(rendered)
	slices.SortFunc(given, func(a, b corev1.Pod) int { return strings.Compare(a.Name, b.Name) })
	for _, pod := range given {
		if is, there := m.Manifests[pod.Name]; there {
			f, err := judge(c, pod, is.Pod)
			if err != nil {
				return nil, err
			}
			all = append(all, f...)
		}
	}
	return all, err
}

// oneGo is more than kubeadm takes from its documents to the last manifest.
const oneGo = 10 * time.Second

// phasesInDoubt returns the phases of kubeadm whose manifests somebody may have edited.
func phasesInDoubt(seen map[string]host.FileInfo, record string, thorough bool) (phases []string) {
	at := seen[record].MTime
	for _, component := range inventory.StaticPods {
		switch {
		case !thorough && !at.IsZero() && seen[staticpod.Path(component)].MTime.Sub(at).Abs() <= oneGo:
		case component == "etcd":
			phases = append(phases, "etcd local")
		default:
			phases = append(phases, "control-plane all")
		}
	}
	return slices.Compact(phases)
}

// ourEdits matches the flags that a CA rotation, a reversible upgrade or a second family edit in place.
var ourEdits = regexp.MustCompile(`^(root-ca-file=.*/both-cas\.crt|(emulated-version|service-cluster-ip-range|cluster-cidr|node-cidr-mask-size[-a-z46]*)=.*)$`)

// judge returns one finding, or none.
func judge(c *inventory.Cluster, given, is corev1.Pod) ([]Finding, error) {
	section, own := strings.Join(Sections[given.Name], "."), c.Spec.Kubeadm
	is = *is.DeepCopy()
	delete(is.Annotations, state.EmulatesAnnotation)
	if !c.IsAdopted() {
		given, is = withKubeadmRequests(given), withKubeadmRequests(is)
	}
	variables := takeVariables(&is, given)
	e, err := Compare(given, is)
	if err != nil {
		return nil, err
	}
	if c.IsAdopted() && len(e.Patch) > 0 {
		wanted, _ := Patched(given, c.Spec.Adopted.Patches[given.Name]) // kubeadm names a bad patch
		if len(wanted.Spec.Containers) > 0 {
			left, _ := Compare(wanted, is)
			e.Patch = left.Patch
		}
	}
	e.Args = slices.DeleteFunc(e.Args, func(arg inventory.Arg) bool {
		return ourEdits.MatchString(arg.Name+"="+arg.Value) || slices.Contains(own.ExtraArgs(section), arg)
	})
	e.Removed = slices.DeleteFunc(e.Removed, func(name string) bool { return ourEdits.MatchString(name + "=") })
	e.Volumes = slices.DeleteFunc(e.Volumes, func(v kubeadm.Volume) bool {
		return slices.ContainsFunc(own.ExtraVolumes(section), func(listed inventory.Volume) bool { return listed.MountPath == v.MountPath })
	})
	listed, _, _ := unstructured.NestedSlice(Object(own.ClusterConfiguration), append(slices.Clone(Sections[given.Name]), "extraEnvs")...)
	variables = slices.DeleteFunc(variables, func(v inventory.Arg) bool {
		return slices.ContainsFunc(listed, func(item any) bool { return Object(item)["name"] == v.Name })
	})
	return e.finding(given.Name, variables), nil
}

// withKubeadmRequests hides our requests. A master's patches may be newer than its manifests, or for another size.
func withKubeadmRequests(pod corev1.Pod) corev1.Pod {
	pod = *pod.DeepCopy()
	if c := &pod.Spec.Containers[0]; kubeadm.HasOurRequests(*c) {
		c.Resources.Requests = kubeadm.KubeadmRequests(c.Name)
	}
	return pod
}

// takeVariables moves out of is the variables that given lacks. It returns them without their values.
func takeVariables(is *corev1.Pod, given corev1.Pod) (added []inventory.Arg) {
	c := &is.Spec.Containers[0]
	c.Env = slices.DeleteFunc(c.Env, func(v corev1.EnvVar) bool {
		had := slices.ContainsFunc(given.Spec.Containers[0].Env, func(own corev1.EnvVar) bool { return own.Name == v.Name })
		if !had {
			added = append(added, inventory.Arg{Name: v.Name, Value: withheld})
		}
		return !had
	})
	return added
}

func (e Edit) finding(component string, variables []inventory.Arg) []Finding {
	section := strings.Join(Sections[component], ".")
	f := Finding{Where: ManifestOf(component), Field: "spec.kubeadm.clusterConfiguration." + section, Keep: map[string]any{}}
	rest := Edit{Removed: e.Removed, Image: e.Image, Patch: e.Patch}
	var args []inventory.Arg
	for _, arg := range withoutSecrets(e.Args) {
		if inventory.IsOwnedArg(section, arg.Name) {
			rest.Args = append(rest.Args, arg)
		} else {
			args = append(args, arg)
		}
	}
	keep(f, "extraArgs", args)
	keep(f, "extraVolumes", e.Volumes)
	keep(f, "extraEnvs", variables)
	if f.Rest = rest.Describe(); len(f.Keep)+len(f.Rest) == 0 {
		return nil
	}
	return []Finding{f}
}

func keep[T any](f Finding, key string, items []T) {
	if len(items) > 0 {
		f.Keep[key] = items
	}
}
