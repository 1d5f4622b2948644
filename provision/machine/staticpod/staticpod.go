// Package staticpod compares what a control plane node runs with its manifests. It asks the host,
// never the API: a mirror pod may be stale, and admission may keep it from existing at all.
package staticpod

import (
	"context"
	"embed"
	"encoding/base64"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/lru"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
)

//go:embed *.sh
var scripts embed.FS

// observeScript prints a host's manifests and its components' processes. Its argument is the manifest directory.
var observeScript = shell.Script(scripts, "staticpod/observe.sh", nil)

// Master is what a control plane node should run, and what it runs.
type Master struct {
	// Manifests are those that parse, by component.
	Manifests map[string]Manifest
	// Strays are the paths of other files that define a component's pod. The kubelet reads every
	// file whose name has no leading dot, and runs only one pod of each name.
	Strays []string

	host      inventory.Host
	processes []process
	written   map[string]time.Time // by path
	now       time.Time            // by the host's clock, like all times here
}

// Manifest is a static pod with one container or more.
type Manifest struct {
	Content []byte
	Pod     corev1.Pod
}

// Image is the component's image.
func (m Manifest) Image() string { return m.Pod.Spec.Containers[0].Image }

func (m Manifest) command() []string {
	c := m.Pod.Spec.Containers[0]
	return slices.Concat(c.Command, c.Args)
}

type process struct {
	began     time.Time
	container string
	command   []string
}

// Path is where a component's manifest belongs.
func Path(component string) string { return kubehost.ManifestDir + "/" + component + ".yaml" }

// Read observes a control plane node in one round trip.
func Read(ctx context.Context, h host.Reader, ih inventory.Host) (Master, error) {
	out, err := h.Query(ctx, "sh", "-c", observeScript, "ha-install-static-pods", kubehost.ManifestDir)
	if err != nil {
		return Master{}, err
	}
	return parse(ih, string(out))
}

func parse(ih inventory.Host, out string) (Master, error) {
	m := Master{host: ih, Manifests: map[string]Manifest{}, written: map[string]time.Time{}}
	others := map[string]Manifest{}
	for line := range strings.Lines(out) {
		kind, rest, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		first, rest, _ := strings.Cut(rest, " ")
		var err error
		switch kind {
		case "now":
			m.now, err = parseTime(first)
		case "written":
			m.written[rest], err = parseTime(first)
		case "process":
			err = m.addProcess(first, rest)
		case "manifest":
			if manifest, valid := parseManifest(first); valid {
				others[rest] = manifest
			}
		}
		if err != nil {
			return m, fmt.Errorf("%s: unexpected %s line in the list of static pods: %w", ih.Name, kind, err)
		}
	}
	for _, component := range inventory.StaticPods {
		if manifest, there := others[Path(component)]; there {
			m.Manifests[component] = manifest
			delete(others, Path(component))
		}
	}
	for file, other := range others {
		name, namespace := other.Pod.Name, other.Pod.Namespace
		own, there := m.Manifests[name]
		if slices.Contains(inventory.StaticPods, name) && (namespace == metav1.NamespaceSystem || there && namespace == own.Pod.Namespace) {
			m.Strays = append(m.Strays, file)
		}
	}
	slices.Sort(m.Strays)
	return m, nil
}

func parseTime(seconds string) (time.Time, error) {
	n, err := strconv.ParseInt(seconds, 10, 64)
	return time.Unix(n, 0), err
}

// parsedPods has the pods of valid manifests, by their text. A gate reads the same ones four times a second.
var parsedPods = lru.New(128)

// parseManifest reports false for a file that the kubelet ignores, too.
func parseManifest(encoded string) (m Manifest, valid bool) {
	content, err := base64.StdEncoding.DecodeString(encoded)
	m.Content = content
	if pod, known := parsedPods.Get(encoded); known {
		pod.(*corev1.Pod).DeepCopyInto(&m.Pod)
		return m, true
	}
	valid = err == nil && yaml.Unmarshal(content, &m.Pod) == nil && m.Pod.Kind == "Pod" && len(m.Pod.Spec.Containers) > 0
	if valid {
		parsedPods.Add(encoded, m.Pod.DeepCopy())
	}
	return m, valid
}

func (m *Master) addProcess(seconds, rest string) error {
	container, encoded, _ := strings.Cut(rest, " ")
	began, err := parseTime(seconds)
	if err != nil {
		return err
	}
	line, err := base64.StdEncoding.DecodeString(encoded)
	if len(line) > 0 { // a process that has ended has none
		m.processes = append(m.processes, process{began, container, strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")})
	}
	return err
}

// running returns a component's processes. A workload may run the same program, so the
// process must have this node's identifying argument, or all of the manifest's flags.
func (m Master) running(component string) (found []process) {
	identifying := map[string]string{
		"etcd":                    layout.EtcdArgument(m.host),
		"kube-apiserver":          layout.APIArgument(m.host),
		"kube-controller-manager": "--kubeconfig=/etc/kubernetes/controller-manager.conf",
		"kube-scheduler":          "--kubeconfig=/etc/kubernetes/scheduler.conf",
	}[component]
	manifest, known := m.Manifests[component]
	for _, p := range m.processes {
		if path.Base(p.command[0]) != component {
			continue
		}
		if slices.Contains(p.command, identifying) || known && len(differingFlags(manifest.command(), p.command)) == 0 {
			found = append(found, p)
		}
	}
	return found
}

// Down returns the components that have no process.
func (m Master) Down() []string {
	return slices.DeleteFunc(slices.Clone(inventory.StaticPods), func(component string) bool { return len(m.running(component)) > 0 })
}
