package hostlist

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/inventory/hostrange"
	"github.com/ha-install/ha-install/inventory/usertext"
)

// ansible is an inventory of Ansible, in whichever format it was written.
type ansible struct {
	*reader
	groups map[string]*group
	hosts  []*ansibleHost // in the file's order
	byName map[string]*ansibleHost
	// complete is true for the output of ansible-inventory, which includes group_vars and host_vars.
	complete bool
	jump     *ansibleHost // Kubespray's bastion, or nil
	// entries are the files and directories that were read, such as group_vars/all.yml for group_vars/all.
	entries   map[string]string
	tooNested bool // and that has been reported
}

type group struct {
	name     string
	parents  []*group
	vars     *value
	fromDisk *value // of group_vars; nil until it is read
	depth    int    // the longest way up to all; 0 until it is known
}

type ansibleHost struct {
	name   string
	groups []*group
	vars   *value
	place
}

// maxListed bounds an inventory, which may have many hosts beside those of the cluster.
const maxListed = 20_000

func newAnsible(r *reader) *ansible {
	return &ansible{reader: r, groups: map[string]*group{}, byName: map[string]*ansibleHost{}, entries: map[string]string{}}
}

func (a *ansible) group(name string) *group {
	if a.groups[name] == nil {
		a.groups[name] = &group{name: name, vars: newMapping(a.start())}
	}
	return a.groups[name]
}

func (a *ansible) addChild(at place, parent, child *group) {
	switch above := withAncestors(parent); {
	case len(above) > maxNesting:
		a.refuseNesting(at)
	case child.name == "all" || slices.Contains(above, child):
		a.fail(at, "the group "+shown(child.name)+" would contain itself", "remove it from these children")
	case !slices.Contains(child.parents, parent):
		child.parents = append(child.parents, parent)
	}
}

// maxNesting bounds the groups above a group, because every new child and every host walks them all.
const maxNesting = 200

func (a *ansible) refuseNesting(at place) {
	if !a.tooNested {
		a.fail(at, fmt.Sprintf("a group lies within more than %d groups", maxNesting), "nest them less deeply")
	}
	a.tooNested = true
}

func withAncestors(groups ...*group) []*group {
	var all []*group
	seen := map[*group]bool{}
	for todo := slices.Clone(groups); len(todo) > 0; todo = todo[1:] {
		if g := todo[0]; !seen[g] {
			seen[g], all, todo = true, append(all, g), append(todo, g.parents...)
		}
	}
	return all
}

// withPort matches host:port and [address]:port. The host may have ranges.
var withPort = regexp.MustCompile(`^(?:\[([0-9A-Fa-f:.]*:[0-9A-Fa-f.]*:[0-9A-Fa-f:.]*|[^:\[\]]+)\]|((?:[^:\[\]]|\[[^\]]*\])*)):([0-9]+)$`)

// addHosts adds the hosts of a pattern such as w-[01:40]:2222.
func (a *ansible) addHosts(at place, g *group, pattern string, vars *value) {
	port := ""
	if m := withPort.FindStringSubmatch(pattern); m != nil {
		pattern, port = m[1]+m[2], m[3]
	}
	names, err := hostrange.Expand(pattern)
	if err == nil && len(a.hosts)+len(names) > maxListed {
		err = fmt.Errorf("the file has more than %d hosts", maxListed)
	}
	if err != nil {
		a.fail(at, err.Error(), "")
		return
	}
	for _, name := range names {
		h := a.byName[name]
		if h == nil {
			h = &ansibleHost{name: name, vars: newMapping(at), place: at}
			if a.byName[name], a.hosts = h, append(a.hosts, h); port != "" { // Ansible ignores the port of a later mention
				h.vars.set("ansible_port", &value{text: port, place: at})
			}
		}
		if h.vars.merge(vars); !slices.Contains(h.groups, g) {
			h.groups = append(h.groups, g)
		}
	}
}

// readYAML reads the format of Ansible's plugin yaml.
func (a *ansible) readYAML(root *value) {
	type visit struct {
		name string
		body *value
	}
	seen := map[visit]bool{} // aliases may repeat a group any number of times
	var read func(name string, body *value) *group
	read = func(name string, body *value) *group {
		g := a.group(name)
		if seen[visit{name, body}] {
			return g
		}
		if seen[visit{name, body}] = true; !body.isEmpty() && !body.is(mapping) {
			a.note(body.place, "the content of the group "+shown(name)+" is not carried over, because it is not a mapping", "put its hosts below the key hosts")
		}
		for _, key := range body.names() {
			section := a.section(body, key)
			for _, inner := range section.names() {
				switch field := section.fields[inner]; key {
				case "vars":
					g.vars.set(inner, field)
				case "children":
					a.addChild(field.place, g, read(inner, field))
				case "hosts":
					if !field.isEmpty() && !field.is(mapping) {
						a.fail(field.place, "the variables of a host are not a mapping", "write ansible_host: ADDRESS below its name")
					}
					a.addHosts(field.place, g, inner, field)
				}
			}
		}
		return g
	}
	for _, name := range root.keys {
		read(name, root.fields[name])
	}
}

// section returns a group's hosts, children or vars as a mapping.
func (a *ansible) section(body *value, key string) *value {
	switch v := body.peek(key); {
	case v == nil:
	case key != "hosts" && key != "children" && key != "vars":
		a.note(v.place, shown(key)+" is not one of hosts, children and vars", "Ansible ignores it too")
	case v.kind == mapping:
		return v
	case v.kind == scalar:
		one := newMapping(v.place)
		one.set(v.text, &value{kind: null, place: v.place})
		return one
	default:
		a.fail(v.place, key+" is not a mapping", `write "NAME:" on each line, without a dash`)
	}
	return nil
}

// readJSON reads the output of ansible-inventory --list, with or without --export.
func (a *ansible) readJSON(root *value) {
	a.complete = true
	hostvars := root.peek("_meta", "hostvars")
	for _, name := range root.keys {
		if name == "_meta" {
			continue
		}
		g, body := a.group(name), root.fields[name]
		g.vars.merge(body.peek("vars"))
		for _, child := range body.peek("children").elements() {
			a.addChild(child.place, g, a.group(child.text))
		}
		for _, h := range slices.Concat(body.items, body.peek("hosts").elements()) {
			a.addHosts(h.place, g, h.text, hostvars.peek(h.text))
		}
	}
}

func (g *group) level() int {
	if g.depth == 0 && g.name != "all" {
		g.depth = 1
		for _, parent := range g.parents {
			g.depth = max(g.depth, parent.level()+1)
		}
	}
	return g.depth
}

func (g *group) priority() int {
	if n, err := strconv.Atoi(g.vars.get("ansible_group_priority").plain()); err == nil {
		return n
	}
	return 1
}

// groupsOf lists all groups of a host, from the lowest precedence to the highest.
func (a *ansible) groupsOf(h *ansibleHost) []*group {
	own := slices.DeleteFunc(slices.Clone(h.groups), func(g *group) bool { return g.name == "all" || g.name == "ungrouped" })
	if len(own) == 0 {
		own = append(own, a.group("ungrouped"))
	}
	all := withAncestors(append(own, a.group("all"))...)
	slices.SortFunc(all, func(x, y *group) int {
		return cmp.Or(cmp.Compare(x.level(), y.level()), cmp.Compare(x.priority(), y.priority()), cmp.Compare(x.name, y.name))
	})
	return all
}

// variablesOf merges a host's variables in Ansible's order of precedence.
func (a *ansible) variablesOf(h *ansibleHost, groups []*group) *value {
	vars := newMapping(h.place)
	for _, g := range groups {
		vars.merge(g.vars)
	}
	for _, g := range groups {
		if g.fromDisk == nil {
			g.fromDisk = a.readVariables("group_vars", g.name)
		}
		vars.merge(g.fromDisk)
	}
	vars.merge(h.vars)
	vars.merge(a.readVariables("host_vars", h.name))
	return vars
}

var variableSuffixes = []string{"", ".yml", ".yaml", ".json"}

// readVariables reads the first of NAME, NAME.yml and so on in a directory beside the inventory.
func (a *ansible) readVariables(dir, name string) *value {
	vars := newMapping(a.start())
	if a.source.Beside == nil || a.complete || !plainName.MatchString(name) || strings.HasPrefix(name, ".") {
		return vars
	}
	for _, suffix := range variableSuffixes {
		if _, err := fs.Stat(a.source.Beside, path.Join(dir, name+suffix)); !errors.Is(err, fs.ErrNotExist) {
			a.entries[path.Join(dir, name)] = name + suffix
			a.readVariableFiles(path.Join(dir, name+suffix), vars)
			break
		}
	}
	return vars
}

// readVariableFiles merges a file into vars, or all files below a directory in the order of their names.
func (a *ansible) readVariableFiles(name string, vars *value) {
	file := filepath.Join(filepath.Dir(a.source.Name), name)
	info, err := fs.Stat(a.source.Beside, name)
	if a.failed(file, err) {
		return
	}
	if info.IsDir() {
		entries, err := fs.ReadDir(a.source.Beside, name)
		a.failed(file, err)
		for _, e := range entries {
			if n := e.Name(); n[0] != '.' && !strings.HasSuffix(n, "~") && slices.Contains(variableSuffixes, path.Ext(n)) && len(a.errors) == 0 {
				a.readVariableFiles(path.Join(name, n), vars)
			}
		}
		return
	}
	if !info.Mode().IsRegular() || a.failed(file, usertext.HostListLimit.Check(file, info.Size())) {
		return
	}
	text, err := fs.ReadFile(a.source.Beside, name)
	if err == nil {
		text, err = usertext.Decode(text)
	}
	if a.failed(file, err) {
		return
	}
	if bytes.HasPrefix(text, []byte(vaultHeader)) {
		a.note(place{file, 1}, "the file is encrypted with Ansible Vault", "nothing in it is carried over")
		return
	}
	documents, err := parseYAML(file, text)
	if a.failed(file, err) {
		return
	}
	a.noteRepeats(documents)
	for i, d := range documents {
		if i == 0 && d.is(mapping) {
			vars.merge(d)
		} else {
			a.note(d.place, "this document is not carried over", `want one document with lines such as "name: value"`)
		}
	}
}

// noteUnusedFiles names what group_vars and host_vars have for no host of the cluster.
func (a *ansible) noteUnusedFiles(taken []member) {
	switch {
	case a.complete:
		return
	case a.source.Beside == nil:
		a.note(a.start(), "group_vars and host_vars are not read for an inventory on standard input", "if there are any, name the file")
		return
	}
	used := map[string]bool{}
	for _, m := range taken {
		used["host_vars/"+a.entries["host_vars/"+m.name]] = true
		for _, g := range m.all {
			used["group_vars/"+a.entries["group_vars/"+g.name]] = true
		}
	}
	for _, dir := range []string{"group_vars", "host_vars"} {
		entries, _ := fs.ReadDir(a.source.Beside, dir) // few inventories have both, and readVariables reports other errors
		for _, e := range entries {
			if !used[dir+"/"+e.Name()] && !strings.HasPrefix(e.Name(), ".") {
				a.noteName(a.start(), "not carried over from "+dir+", because no host of the cluster uses them", e.Name(), "")
			}
		}
		if s := a.source; s.work != "" && s.work != s.Dir {
			playbooks := filepath.Join(s.base, s.work, dir)
			there, err := os.Stat(playbooks)
			if beside, _ := fs.Stat(s.Beside, dir); err == nil && !os.SameFile(there, beside) { // it may be a link
				a.note(a.start(), playbooks+" is not read, because it is not beside this file", "if your playbooks use it, give the output of ansible-inventory --list --playbook-dir .")
			}
		}
	}
}
