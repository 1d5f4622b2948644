// Package hostlist reads the hosts that other tools list: Terraform's outputs, Ansible's inventories,
// kubeone.yaml and k0sctl.yaml. It copies only fields that it knows, and no message quotes a value, so secrets stay
// where they are.
package hostlist

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/strictyaml"
	"github.com/ha-install/ha-install/inventory/usertext"
)

// Format is a kind of file, named as in a sentence.
type Format string

// The formats that Parse reads.
const (
	Terraform Format = "the output of Terraform"
	Ansible   Format = "an Ansible inventory"
	K0sctl    Format = "a configuration of k0sctl"
	KubeOne   Format = "a configuration of KubeOne"
)

// List is what a file says about a cluster.
type List struct {
	Format Format
	Hosts  []inventory.ListedHost
	// Notes say what was not carried over, or was changed on the way.
	Notes []inventory.Issue

	cluster
}

// cluster is what a file says beyond its hosts. Any field may be empty.
type cluster struct {
	name, version string
	endpoint      inventory.Endpoint
	ownBalancer   bool // the endpoint is a balancer that exists, rather than a VIP
	network       inventory.Network
	certSANs      []string
}

// Source is a file to read.
type Source struct {
	// Name is the file's name in messages.
	Name string
	Data []byte
	// Beside is its directory, in which Ansible's group_vars and host_vars are. It may be nil.
	Beside fs.FS
	// Dir is the path from the inventory's directory to the file's. Relative paths of keys may get it in front.
	Dir string

	base    string // the inventory's directory
	work    string // the path from base to the other tool's working directory; "" if that is Dir
	eachRun bool   // it is the file of spec.hostsFrom
	noGuess bool   // an ambiguous name never means masters
}

// Open reads a file for an inventory in the directory base. A relative name starts at the working directory.
func Open(name, base string) (Source, error) {
	data, err := usertext.HostListLimit.ReadFile(name)
	if err = cmp.Or(err, usertext.RefuseSOPS(name, data)); err != nil {
		return Source{}, err
	}
	s := Source{Name: name, Data: data, Beside: os.DirFS(filepath.Dir(name)), base: base}
	if s.work, err = PathFrom(base, "."); err != nil {
		return Source{}, err
	}
	s.Dir, err = PathFrom(base, filepath.Dir(name))
	return s, err
}

// PathFrom returns the relative path from one directory to another.
func PathFrom(base, dir string) (string, error) {
	from, err := filepath.Abs(base)
	if err != nil {
		return "", err
	}
	to, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	return filepath.Rel(from, to)
}

// Parse reads a file of any Format. The error is an *inventory.Errors with every problem.
func Parse(s Source) (*List, error) {
	if err := RefuseKubeadm(s.Name, s.Data); err != nil {
		return nil, err
	}
	r := &reader{source: s}
	format, read := r.recognize()
	if r.Format = format; read != nil {
		read()
	}
	for _, n := range r.named {
		r.note(n.place, n.message+": "+strings.Join(n.names, ", "), n.hint)
	}
	if len(r.Hosts) == 0 && len(r.errors) == 0 {
		r.fail(r.start(), "found no host of a Kubernetes cluster", noHostsHints[format])
		r.errors = append(r.errors, r.Notes...) // they may say why
	}
	if len(r.errors) > 0 {
		return nil, inventory.Join(r.errors...)
	}
	order := []inventory.Role{inventory.RoleControlPlane, inventory.RoleLoadBalancer, inventory.RoleWorker}
	slices.SortStableFunc(r.Hosts, func(a, b inventory.ListedHost) int { return slices.Index(order, a.Role) - slices.Index(order, b.Role) })
	r.Notes = strictyaml.Sorted(r.Notes)
	return &r.List, nil
}

var noHostsHints = map[Format]string{
	Terraform: "add outputs such as control_plane_ips and worker_ips, and run terraform apply",
	Ansible:   "put the hosts in groups such as kube_control_plane and kube_node, or set their variable ha_install_role",
	K0sctl:    "list them in spec.hosts",
	KubeOne:   "list them in controlPlane.hosts; if Terraform creates them, use the output of terraform output -json",
	"":        "want the output of terraform output -json, an Ansible inventory, kubeone.yaml, or k0sctl.yaml",
}

// Recognize returns the format of a file, or "" if it has none of them.
func Recognize(data []byte) Format {
	r := &reader{source: Source{Data: data}}
	format, _ := r.recognize()
	return format
}

// reader collects what one file says.
type reader struct {
	List
	source Source
	errors []inventory.Issue
	listed map[string]place // by host name
	named  []*namedNote
}

func (r *reader) start() place { return place{r.source.Name, 1} }

func issueAt(at place, message, hint string) inventory.Issue {
	return inventory.Issue{File: at.file, Line: at.line, Column: 1, Message: message, Hint: hint}
}

func (r *reader) fail(at place, message, hint string) {
	r.errors = append(r.errors, issueAt(at, message, hint))
}

func (r *reader) note(at place, message, hint string) {
	issue := issueAt(at, message, hint)
	issue.Warning = true
	r.Notes = append(r.Notes, issue)
}

// namedNote is a note about several hosts, groups or files, at the place of the first.
type namedNote struct {
	place
	message, hint string
	names         []string
}

// noteName adds a name to the note with this message and hint.
func (r *reader) noteName(at place, message, name, hint string) {
	i := slices.IndexFunc(r.named, func(n *namedNote) bool { return n.message == message && n.hint == hint })
	if i < 0 {
		i, r.named = len(r.named), append(r.named, &namedNote{place: at, message: message, hint: hint})
	}
	if n := r.named[i]; !slices.Contains(n.names, shown(name)) {
		n.names = append(n.names, shown(name))
	}
}

// noteRepeats notes the keys of a YAML file whose earlier values are lost.
func (r *reader) noteRepeats(documents []*value) {
	for _, root := range documents {
		for _, key := range root.repeats {
			r.note(key.place, shown(key.text)+" is written twice, and its first value is not carried over", "join the two")
		}
	}
}

// leaveOut notes that a whole value is not carried over, so that no further note names its fields.
func (r *reader) leaveOut(v *value, message, hint string) {
	r.note(v.place, message, hint)
	v.keys = nil
}

// failed records an error about a file, if there is one.
func (r *reader) failed(file string, err error) bool {
	if f, is := errors.AsType[*usertext.Fault](err); is {
		r.errors = append(r.errors, inventory.Issue{File: file, Line: f.Line, Column: f.Column, Message: f.Message, Hint: f.Hint})
	} else if err != nil {
		r.fail(place{file, 1}, err.Error(), "")
	}
	return err != nil
}

var (
	// yamlStart matches a text whose first line that is not a comment begins a YAML document or section.
	yamlStart = regexp.MustCompile(`\A(?:\s*#.*\n)*\s*(?:---|%YAML|[^\s=;\[]+:(?:\s|\p{Zs}|\z))`)
	// jsonStart also matches after a comment, so that the error is about JSON.
	jsonStart = regexp.MustCompile(`\A(?:\s*(?:#|//).*\n)*\s*\{`)
	// terraformText matches what terraform output prints without -json.
	terraformText = regexp.MustCompile(`\A\s*[\w-]+ = `)
	// ansibleVariable tells an INI inventory without sections from any other list of words.
	ansibleVariable = regexp.MustCompile(`\s(?:ansible_\w+|ha_install_role)=`)
)

const vaultHeader = "$ANSIBLE_VAULT;"

// recognize returns the file's format and the function that reads its hosts. That is nil after an error.
func (r *reader) recognize() (Format, func()) {
	name := r.source.Name
	text, err := usertext.Decode(r.source.Data)
	switch start := bytes.TrimSpace(text); {
	case r.failed(name, err):
	case bytes.HasPrefix(start, []byte(vaultHeader)):
		r.fail(r.start(), "the file is encrypted with Ansible Vault", "use the output of ansible-inventory --list")
	case bytes.HasPrefix(start, []byte("#!")):
		r.fail(r.start(), "the file is a program, and ha-install runs none", "use the output of ansible-inventory --list")
	case terraformText.Match(start):
		r.fail(r.start(), "the file looks like Terraform's text output or variables", "use the output of terraform output -json")
	case jsonStart.Match(text):
		if root, err := parseJSON(name, text); !r.failed(name, err) {
			return r.recognizeDocument(root)
		}
	case yamlStart.Match(text):
		documents, err := parseYAML(name, text)
		if i := slices.IndexFunc(documents, isK0sctl); !r.failed(name, err) && len(documents) > 0 {
			if r.noteRepeats(documents); len(documents) > 1 && i < 0 {
				r.fail(documents[1].place, "a second document", "keep one inventory in the file")
			}
			return r.recognizeDocument(documents[max(i, 0)], slices.Delete(slices.Clone(documents), max(i, 0), max(i, 0)+1)...)
		}
	default:
		a := newAnsible(r)
		if sections := a.readINI(text); len(r.errors) == 0 && (sections || ansibleVariable.Match(text)) {
			return Ansible, a.convert
		}
	}
	return "", nil
}

func (r *reader) recognizeDocument(root *value, others ...*value) (Format, func()) {
	has := func(keys ...string) bool {
		return slices.ContainsFunc(root.keys, func(name string) bool {
			return slices.ContainsFunc(keys, func(key string) bool { return root.peek(name, key) != nil })
		})
	}
	a := newAnsible(r)
	switch {
	case isK0sctl(root):
		return K0sctl, func() { r.k0sctl(root, others) }
	case root.peek("kind").plain() == "KubeOneCluster":
		return KubeOne, func() { r.kubeOneCluster(root) }
	case root.peek("apiVersion") != nil || root.peek("spec") != nil:
		r.fail(root.place, "the file is not a list of hosts that ha-install can import", noHostsHints[""])
	case root.peek("terraform_version") != nil: // a state file has the same outputs
		return Terraform, func() { r.terraform(root.peek("outputs")) }
	case root.peek("_meta") != nil:
		return Ansible, func() { a.readJSON(root); a.convert() }
	case root.peek("plugin").is(scalar):
		r.fail(root.place, "the file configures an inventory plugin, and ha-install runs none", "use the output of ansible-inventory --list")
	case has("value") && has("type", "sensitive"):
		return Terraform, func() { r.terraform(root) }
	case has("hosts", "children"):
		return Ansible, func() { a.readYAML(root); a.convert() }
	}
	return "", nil
}

// unused reports the names of the fields that nothing has read, in one note for each file.
func (r *reader) unused(roots ...*value) {
	names, first, seen := map[string][]string{}, map[string]place{}, map[*value]bool{}
	var walk func(v *value)
	walk = func(v *value) {
		if v == nil || seen[v] {
			return
		}
		seen[v] = true
		for _, item := range v.items {
			walk(item)
		}
		for _, key := range v.keys {
			switch field := v.fields[key]; {
			case field.used:
				walk(field)
			case !field.isEmpty():
				if at, has := first[field.file]; !has || field.line < at.line {
					first[field.file] = field.place
				}
				names[field.file] = append(names[field.file], shown(key))
			}
		}
	}
	for _, root := range roots {
		walk(root)
	}
	for file, all := range names {
		slices.Sort(all)
		r.note(first[file], "not carried over: "+strings.Join(slices.Compact(all), ", "), "")
	}
}

var plainName = regexp.MustCompile(`^[\w.-]{1,80}$`)

// shown returns a key or a host's name for a message. Any other text may be a secret in the wrong place.
func shown(name string) string {
	if plainName.MatchString(name) {
		return name
	}
	return fmt.Sprintf("(a name of %d characters)", len([]rune(name)))
}
