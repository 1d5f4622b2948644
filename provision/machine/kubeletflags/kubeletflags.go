// Package kubeletflags compares the flags of a node's kubelet with the inventory. They include the flag
// that names the node's own configuration.
//
// kubeadm writes the flags when a node joins, and an upgrade of a master writes them again. Nothing of
// kubeadm does that on a worker, so this package does. It leaves flags alone that somebody else added.
package kubeletflags

import (
	"context"
	"errors"
	"maps"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// File is where kubeadm keeps the flags.
const File = declared.KubeletFlagsFile

// pendingName names the record of the flags that a worker's kubelet has not been restarted with.
const pendingName = "kubelet-flags"

// PendingFile is that record.
var PendingFile = hostfiles.PendingFile(pendingName)

const configDir, nodeIP = "config-dir", "node-ip"

var assignment = regexp.MustCompile(`(?m)^KUBELET_KUBEADM_ARGS="(.*)"$`)

// flags holds each flag as it is written, by its name. A flag may be repeated.
type flags map[string][]string

// parseFlags splits a command line at spaces, as systemd does.
func parseFlags(line string) flags {
	f, name := flags{}, ""
	for word := range strings.FieldsSeq(line) {
		if values := f[name]; !strings.HasPrefix(word, "-") && values != nil { // --name value
			values[len(values)-1] += " " + word
			continue
		}
		name, _, _ = strings.Cut(strings.TrimLeft(word, "-"), "=")
		f[name] = append(f[name], word)
	}
	return f
}

func flagsOf(args []inventory.Arg) flags {
	var line strings.Builder
	for _, arg := range args {
		line.WriteString(" --" + arg.Name + "=" + arg.Value)
	}
	return parseFlags(line.String())
}

// values returns the sorted values of a flag, however it is spelled. A flag without a value is true.
func (f flags) values(name string) (all []string) {
	for _, written := range f[name] {
		if i := strings.IndexAny(written, "= "); i >= 0 {
			all = append(all, written[i+1:])
		} else {
			all = append(all, "true")
		}
	}
	slices.Sort(all)
	return all
}

func (f flags) same(other flags, name string) bool {
	return slices.Equal(f.values(name), other.values(name))
}

// State is a node's flags beside the inventory's.
type State struct {
	node       inventory.Host
	file       string
	have, want flags
	given      []flags  // what ha-install has given kubeadm for this node
	pending    []string // names that an interrupted run began to change
	dropIn     map[string]any
}

// Read returns a node's state. A node without the file has nothing to change.
func Read(ctx context.Context, h host.Reader, ih inventory.Host) (State, error) {
	text, err := system.ReadOptional(ctx, h, File)
	s := parse(ih, string(text))
	if err != nil || s.have == nil {
		return s, err
	}
	if ih.Role == inventory.RoleWorker {
		if s.pending, err = hostfiles.Pending(ctx, h, pendingName, nil); err != nil {
			return s, err
		}
	}
	if dir := s.dropInDir(); dir != "" {
		text, err := system.ReadOptional(ctx, h, path.Join(dir, templates.KubeletDropInName))
		if err != nil {
			return s, err
		}
		_ = yaml.Unmarshal(text, &s.dropIn) // a damaged file has no settings; it is written again
	}
	if !slices.ContainsFunc(slices.Collect(maps.Keys(s.have)), s.mayBeOurs) { // the usual case needs no more round trips
		return s, nil
	}
	for _, record := range records[ih.Role] {
		documents, err := system.ReadOptional(ctx, h, record)
		if err != nil {
			return s, err
		}
		s.given = append(s.given, givenIn(documents))
	}
	return s, nil
}

// RootDir returns the directory in which a node's kubelet keeps its pods' volumes.
func RootDir(ctx context.Context, h host.Reader, ih inventory.Host) (string, error) {
	text, err := system.ReadOptional(ctx, h, File)
	return append(parse(ih, string(text)).have.values("root-dir"), "/var/lib/kubelet")[0], err
}

// records are the documents that kubeadm was given for a node.
var records = map[inventory.Role][]string{
	inventory.RoleControlPlane: {layout.SettingsFile, kubehost.InitConfig},
	inventory.RoleWorker:       {kubehost.JoinConfig},
}

func parse(ih inventory.Host, file string) State {
	s := State{node: ih, file: file, want: flagsOf(kubeadm.KubeletArgs(ih))}
	if m := assignment.FindStringSubmatch(file); m != nil {
		s.have = parseFlags(m[1])
	}
	return s
}

func givenIn(documents []byte) flags {
	for document := range strings.SplitSeq(string(documents), "\n---\n") {
		var config struct {
			NodeRegistration *struct{ KubeletExtraArgs []inventory.Arg }
		}
		if yaml.Unmarshal([]byte(document), &config) == nil && config.NodeRegistration != nil {
			return flagsOf(config.NodeRegistration.KubeletExtraArgs)
		}
	}
	return nil
}

// ofKubeadm are the flags that kubeadm adds by itself.
var ofKubeadm = []string{"container-runtime-endpoint", "hostname-override", "pod-infra-container-image", registerWithTaints}

// mayBeOurs reports whether only the records can tell what becomes of a flag.
func (s State) mayBeOurs(name string) bool {
	return !s.have.same(s.want, name) && !slices.Contains(ofKubeadm, name)
}

// dropInDir returns the directory of ours that the kubelet reads, or "".
func (s State) dropInDir() string {
	for _, dir := range s.have.values(configDir) {
		if path.Dir(dir) == templates.KubeletDropInRoot {
			return dir
		}
	}
	return ""
}

// isOurs reports whether the inventory decides about a flag: it has the flag, or it had it.
func (s State) isOurs(name string) bool {
	// A node that kubeadm made may do without --node-ip, which the inventory only implies.
	implied := name == nodeIP && !slices.ContainsFunc(s.node.KubeletArgs, func(arg inventory.Arg) bool { return arg.Name == nodeIP })
	return s.want[name] != nil && !implied || name == configDir && s.dropInDir() != "" || slices.Contains(s.pending, name) ||
		slices.ContainsFunc(s.given, func(given flags) bool { return given[name] != nil && !given.same(s.want, name) })
}

// OfOthers returns the flags that neither kubeadm nor any inventory has given the kubelet.
func (s State) OfOthers() (args []inventory.Arg) {
	for _, name := range slices.Sorted(maps.Keys(s.have)) {
		if s.mayBeOurs(name) && !s.isOurs(name) && name != nodeIP {
			for _, value := range s.have.values(name) {
				args = append(args, inventory.Arg{Name: name, Value: value})
			}
		}
	}
	return args
}

// changing returns the sorted names of the flags that the kubelet must be restarted for.
func (s State) changing() []string {
	if s.have == nil {
		return nil
	}
	names := slices.Concat(slices.Collect(maps.Keys(s.have)), slices.Collect(maps.Keys(s.want)))
	names = slices.DeleteFunc(names, func(name string) bool { return s.have.same(s.want, name) || !s.isOurs(name) })
	if s.dropInDir() != "" && !reflect.DeepEqual(s.dropIn, s.wantedDropIn()) { // somebody may have edited the file
		names = append(names, configDir)
	}
	return slices.Compact(slices.Sorted(slices.Values(append(names, s.pending...))))
}

func (s State) wantedDropIn() (wanted map[string]any) {
	for _, file := range templates.KubeletDropIn(s.node) {
		_ = yaml.Unmarshal(file.Content, &wanted) // it was just marshalled
	}
	return wanted
}

// Changes names the fields of the host that its kubelet does not run with, such as
// kubeletConfiguration.maxPods and kubeletArgs[v]. It leaves out their values.
func (s State) Changes() (fields []string) {
	for _, name := range s.changing() {
		if name != configDir || s.dropInDir() == "" && len(s.node.KubeletConfiguration) == 0 {
			fields = append(fields, "kubeletArgs["+name+"]")
			continue
		}
		wanted, before := s.wantedDropIn(), len(fields)
		for _, key := range slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(slices.Collect(maps.Keys(wanted)), maps.Keys(s.dropIn))))) {
			if key != "apiVersion" && key != "kind" && !reflect.DeepEqual(wanted[key], s.dropIn[key]) {
				fields = append(fields, "kubeletConfiguration."+key)
			}
		}
		if len(fields) == before { // the file is in place, and the restart is missing
			fields = append(fields, "kubeletConfiguration")
		}
	}
	return fields
}

// HasOwnPolicy reports whether the node has or gets a CPU or memory manager policy apart from the common one.
func (s State) HasOwnPolicy() bool {
	for field, flag := range map[string]string{"cpuManagerPolicy": "cpu-manager-policy", "memoryManagerPolicy": "memory-manager-policy"} {
		if s.dropIn[field] != nil || s.node.KubeletConfiguration[field] != nil || s.have[flag] != nil || s.want[flag] != nil {
			return true
		}
	}
	return false
}

// rewritten returns the file with the inventory's flags.
func (s State) rewritten() string { return s.with(s.changing()...) }

// WithNodeIP returns the file with the inventory's addresses, and all other flags as they are.
func (s State) WithNodeIP() (host.File, error) {
	if s.have == nil {
		return host.File{}, errors.New(File + " does not have the kubelet's flags")
	}
	return host.File{Path: File, Mode: 0o644, Content: []byte(s.with(nodeIP))}, nil
}

func (s State) with(names ...string) string {
	all := maps.Clone(s.have)
	for _, name := range names {
		all[name] = s.want[name]
	}
	var words []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		words = append(words, all[name]...)
	}
	return assignment.ReplaceAllLiteralString(s.file, `KUBELET_KUBEADM_ARGS="`+strings.Join(words, " ")+`"`)
}

// Change gives a worker the inventory's flags, and calls restart, which must restart its kubelet. If it
// is interrupted, Read reports the flags as changing until another call has finished.
func Change(ctx context.Context, h host.Host, c *inventory.Cluster, ih inventory.Host, restart func() error) error {
	s, err := Read(ctx, h, ih)
	if err != nil {
		return err
	}
	if len(s.changing()) == 0 {
		return restart()
	}
	record, err := kubeadm.JoinDocuments(c, ih, kubeadm.Join{DiscoveryFile: kubehost.DiscoveryFile})
	if err != nil {
		return err
	}
	return declared.Set{
		Name: pendingName, Reasons: s.changing(), Disposable: []string{File},
		Files: append(hostfiles.FromTemplates(templates.KubeletDropIn(ih)), host.File{Path: File, Mode: 0o644, Content: []byte(s.rewritten())}),
		Load: func(ctx context.Context, _ []string) error {
			if err := restart(); err != nil {
				return err
			}
			_, err := h.Upload(ctx, host.File{Path: kubehost.JoinConfig, Mode: 0o600, Content: record})
			return err
		},
	}.Make(ctx, h)
}
