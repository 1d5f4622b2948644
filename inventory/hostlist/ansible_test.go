package hostlist

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
)

// realList returns what ansible-inventory --list prints for a file.
func realList(t *testing.T, file string) []byte {
	t.Helper()
	program, err := exec.LookPath("ansible-inventory")
	if err != nil {
		t.Fatalf("%v; install ansible-core, or run: test/deps.sh tests", err)
	}
	var complaints bytes.Buffer
	c := exec.CommandContext(t.Context(), program, "--list", "--inventory", file)
	c.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "LC_ALL=C.UTF-8", "ANSIBLE_INVENTORY_ENABLED=yaml,ini", "ANSIBLE_INVENTORY_UNPARSED_FAILED=true"}
	c.Stdin, c.Stderr = strings.NewReader(""), &complaints
	out, err := c.Output()
	if err != nil {
		t.Fatalf("ansible-inventory: %v\n%s", err, &complaints)
	}
	return out
}

// seen is a host's variables, and its groups apart from all and ungrouped.
type seen struct {
	Variables map[string]any
	Groups    []string
}

// asText spells a decoded value as this package keeps it.
func asText(v any) any {
	switch v := v.(type) {
	case map[string]any:
		if text, unsafe := v["__ansible_unsafe"]; unsafe {
			return text
		}
		for key := range v {
			v[key] = asText(v[key])
		}
	case []any:
		for i := range v {
			v[i] = asText(v[i])
		}
	case bool:
		return map[bool]string{true: "True", false: "False"}[v]
	case float64:
		return fmt.Sprint(v)
	}
	return v
}

func seenByAnsible(t *testing.T, listed []byte) map[string]seen {
	t.Helper()
	var groups map[string]struct {
		Hosts, Children []string
		Hostvars        map[string]map[string]any
	}
	if err := json.Unmarshal(listed, &groups); err != nil {
		t.Fatal(err)
	}
	all := map[string]seen{}
	var walk func(name string, above []string)
	walk = func(name string, above []string) {
		if name != "all" && name != "ungrouped" {
			above = append(slices.Clone(above), name)
		}
		for _, h := range groups[name].Hosts {
			variables := groups["_meta"].Hostvars[h]
			asText(variables)
			all[h] = seen{variables, slices.Compact(slices.Sorted(slices.Values(append(all[h].Groups, above...))))}
		}
		for _, child := range groups[name].Children {
			walk(child, above)
		}
	}
	walk("all", nil)
	return all
}

func seenByUs(t *testing.T, s Source) map[string]seen {
	t.Helper()
	a := newAnsible(&reader{source: s})
	text, err := usertext.Decode(s.Data)
	if err != nil {
		t.Fatal(err)
	}
	if filepath.Ext(s.Name) == ".ini" {
		a.readINI(text)
	} else if documents, err := parseYAML(s.Name, text); !a.failed(s.Name, err) {
		a.readYAML(documents[0])
	}
	all := map[string]seen{}
	for _, h := range a.hosts {
		groups := a.groupsOf(h)
		found := seen{Variables: decoded(a.variablesOf(h, groups)).(map[string]any)}
		delete(found.Variables, "ansible_group_priority") // Ansible consumes it
		for _, g := range groups {
			if g.name != "all" && g.name != "ungrouped" {
				found.Groups = append(found.Groups, g.name)
			}
		}
		slices.Sort(found.Groups)
		all[h.name] = found
	}
	if len(a.errors) > 0 {
		t.Fatal(inventory.Join(a.errors...))
	}
	return all
}

// compareWithAnsible checks every variable and group of every host, and returns the file and Ansible's list.
func compareWithAnsible(t *testing.T, file string) (s Source, listed []byte) {
	t.Helper()
	s, err := Open(file, filepath.Dir(file))
	if err != nil {
		t.Fatal(err)
	}
	listed = realList(t, file)
	want := seenByAnsible(t, listed)
	if diff := cmp.Diff(want, seenByUs(t, s), cmpopts.EquateEmpty()); diff != "" || len(want) == 0 {
		t.Errorf("%d hosts (-ansible +ours):\n%s", len(want), diff)
	}
	return s, listed
}

func saved(t *testing.T, name, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return file
}

const trickyINI = `; a comment
lonely
  indented ansible_host=192.0.2.1   # it's a comment
moved a=first

[web]   # a comment after a section
w-[08:11].lan a=1 b="two words" c='single "double"' d=un\ quoted e=a=b f= g=x#cut
r[a:c]-[1:5:2]
ported:2222
p[1:2]:2200 ansible_user=root
192.0.2.[1:3]
[2001:db8::1]:2222 a=1
2001:db8::2
moved b=second
typed n=22 f=1.5 t=True none=None word=yes list="['a', 'b']" map="{'k': 'v'}" twice="'7'" zero=010 hash="a # b"

[web:vars]
a=group
spaced = some words
quoted="a # b"
commented='x' # a comment
bare=x # stays
semi=x ; stays
number=22 # a comment

[parent:children]
web # a comment
later

[parent:vars]
a=parent
only=parent

[later]
moved
[zz]
moved
[later:vars]
tie=later
ansible_group_priority=5
[zz:vars]
tie=zz
[all:vars]
only=all
everywhere=1
[ungrouped:vars]
alone=1
[empty]
`

const trickyYAML = `# a comment
all:
  vars: &common
    user: admin
    nested: {a: 1}
  hosts:
    lonely:
  children:
    web:
      hosts:
        w-[08:11].lan: {a: 1}
        "ported:2222":
        merged:
          <<: *common
          user: 'it''s'   # a comment
          folded: >-
            two
            lines
      vars:
        nested: {b: 2}
      children:
        inner:
          hosts: single
    empty:
other:
  hosts:
    merged: {again: "a # b"}
  children:
    inner:
  vars: {user: other}
`

func TestAnsibleReadsFilesAsWeDo(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{"hosts.ini": trickyINI, "hosts.yaml": trickyYAML} {
		compareWithAnsible(t, saved(t, name, text))
		compareWithAnsible(t, saved(t, name, strings.ReplaceAll(text, "\n", "\r\n")))
	}
}

func TestAnsiblesListGivesTheSameHosts(t *testing.T) {
	t.Parallel()
	s, listed := compareWithAnsible(t, "testdata/kubespray/inventory.ini")
	var both [2]map[string]inventory.Host
	for i, data := range [][]byte{s.Data, listed} {
		s.Data, both[i] = data, map[string]inventory.Host{}
		l, err := Parse(s)
		if err != nil {
			t.Fatal(err)
		}
		for _, h := range l.Hosts {
			both[i][h.Name] = h.Host
		}
	}
	if diff := cmp.Diff(both[0], both[1]); diff != "" || len(both[0]) != 6 {
		t.Errorf("%d hosts (-file +list):\n%s", len(both[0]), diff)
	}
}

type randomGroup struct {
	Hosts    map[string]map[string]string `json:"hosts,omitempty"`
	Children map[string]*struct{}         `json:"children,omitempty"`
	Vars     map[string]string            `json:"vars,omitempty"`
}

// randomGroups share hosts and variables, so that every rule of precedence decides something.
func randomGroups(random *rand.Rand) map[string]randomGroup {
	const count = 40
	variables := func() map[string]string {
		all := map[string]string{}
		for range random.IntN(3) {
			all[pick(random, "a", "b", "c")] = "v" + awkwardText(random) + "w"
		}
		return all
	}
	names := random.Perm(count)
	groups := map[string]randomGroup{"all": {Vars: variables()}}
	for i, name := range names {
		g := randomGroup{Hosts: map[string]map[string]string{}, Children: map[string]*struct{}{}, Vars: variables()}
		for range random.IntN(4) {
			n := random.IntN(30)
			g.Hosts[pick(random, fmt.Sprintf("h%02d", n), fmt.Sprintf("h[%02d:%02d]", n, n+random.IntN(4)), fmt.Sprintf("h%02d[a:c]", n))] = variables()
		}
		for range min(random.IntN(3), count-1-i) {
			g.Children[fmt.Sprint("g", names[i+1+random.IntN(count-1-i)])] = nil
		}
		if random.IntN(4) == 0 {
			g.Vars["ansible_group_priority"] = fmt.Sprint(random.IntN(4))
		}
		groups[fmt.Sprint("g", name)] = g
	}
	return groups
}

func asINI(groups map[string]randomGroup) string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		g := groups[name]
		fmt.Fprintf(&text, "[%s]\n", name)
		for _, h := range slices.Sorted(maps.Keys(g.Hosts)) {
			text.WriteString(h)
			for _, key := range slices.Sorted(maps.Keys(g.Hosts[h])) {
				fmt.Fprintf(&text, " %s='%s'", key, strings.ReplaceAll(g.Hosts[h][key], "'", `'"'"'`))
			}
			text.WriteString("\n")
		}
		fmt.Fprintf(&text, "[%s:children]\n%s\n[%[1]s:vars]\n", name, strings.Join(slices.Sorted(maps.Keys(g.Children)), "\n"))
		for _, key := range slices.Sorted(maps.Keys(g.Vars)) {
			fmt.Fprintf(&text, "%s=%s\n", key, g.Vars[key])
		}
	}
	return text.String()
}

func TestAnsibleReadsRandomInventoriesAsWeDo(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2) {
		groups := randomGroups(rand.New(rand.NewPCG(seed, 7)))
		text, err := yaml.Marshal(groups)
		if err != nil {
			t.Fatal(err)
		}
		compareWithAnsible(t, saved(t, "hosts.ini", asINI(groups)))
		compareWithAnsible(t, saved(t, "hosts.yaml", string(text)))
	}
}
