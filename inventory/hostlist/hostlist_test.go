package hostlist

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"unicode/utf16"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/golden"
)

// secret is in every sample, wherever its format has a place for one.
const secret = "s3cr3t!"

var samples = map[string]Format{
	"kubespray/inventory.ini": Ansible, "ansible.yaml": Ansible, "k0sctl.yaml": K0sctl,
	"terraform.json": Terraform, "terraform-objects.json": Terraform, "kubeone.json": Terraform,
}

func openSample(t *testing.T, name string) Source {
	t.Helper()
	s, err := Open(filepath.Join("testdata", name), "testdata")
	if err != nil {
		t.Fatal(err)
	}
	s.work = "." // as if init ran in testdata
	return s
}

// everything returns all that a user gets to see of a file.
func everything(s Source) string {
	l, err := Parse(s)
	if err != nil {
		return err.Error()
	}
	text, remarks := l.Inventory()
	for _, note := range l.Notes {
		remarks = append(remarks, note.String())
	}
	return fmt.Sprintf("%s---\n%s\n", text, strings.Join(remarks, "\n"))
}

func TestSamples(t *testing.T) {
	for name, format := range samples {
		s := openSample(t, name)
		got := everything(s)
		golden.Check(t, strings.ReplaceAll(name, "/", "-")+".txt", []byte(got))
		if !strings.Contains(string(s.Data), secret) || strings.Contains(got, secret) {
			t.Errorf("%s: the secret must be in the sample, and not in the result", name)
		}
		if got := Recognize(s.Data); got != format {
			t.Errorf("%s is %q", name, got)
		}
	}
}

// What init writes and what spec.hostsFrom reads must be the same hosts, however init shares their settings.
func TestAWrittenInventoryHasTheListedHosts(t *testing.T) {
	for name := range samples {
		l, err := Parse(openSample(t, name))
		if err != nil {
			t.Fatal(err)
		}
		text, _ := l.Inventory()
		written := strings.Replace(string(text), "host: #", "host: 192.0.2.100 #", 1)
		head, _, _ := strings.Cut(written, "\n  hosts:\n")
		head, _, _ = strings.Cut(head, "\n  groups:\n")
		head, _, _ = strings.Cut(head, "\n  ssh:\n")
		var both [2]string
		for i, text := range []string{written, head + "\n  hostsFrom: " + name + "\n"} {
			c, _, err := inventory.ParseWith("f", []byte(text), lister("testdata/inventory.yaml", new(List), false))
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			for _, h := range c.Spec.Hosts {
				login := c.EffectiveSSH(h)
				both[i] += fmt.Sprintln(h.Name, h.Address, h.InternalAddress, h.Role, h.Labels, h.Taints == nil, h.Taints, login.User, login.Port, login.IdentityFiles, login.Bastion)
			}
		}
		if both[0] != both[1] || strings.Count(both[0], "\n") != len(l.Hosts) {
			t.Errorf("%s: init wrote\n%s\nhostsFrom reads\n%s", name, both[0], both[1])
		}
	}
}

func TestFilesAsPeopleSaveThem(t *testing.T) {
	windows := func(text string) string { return strings.ReplaceAll(text, "\n", "\r\n") }
	for how, save := range map[string]func(string) string{
		"with CRLF":              windows,
		"with a byte order mark": func(text string) string { return "\ufeff" + text },
		"without a last newline": strings.TrimSpace,
		"with trailing spaces":   func(text string) string { return strings.ReplaceAll(text, "\n", " \n") },
		"by PowerShell's >": func(text string) string {
			var data []byte
			for _, unit := range utf16.Encode([]rune("\ufeff" + windows(text))) {
				data = append(data, byte(unit), byte(unit>>8))
			}
			return string(data)
		},
	} {
		for name := range samples {
			s := openSample(t, name)
			want := everything(s)
			s.Data = []byte(save(string(s.Data)))
			if got := everything(s); got != want {
				t.Errorf("%s %s:\n%s", name, how, got)
			}
		}
	}
}

func TestMistakes(t *testing.T) {
	output := func(name, value string) string {
		return fmt.Sprintf("%q: {\"sensitive\": false, \"value\": %s}", name, value)
	}
	const k0s = "apiVersion: k0sctl.k0sproject.io/v1beta1\nspec:\n  hosts:\n"
	for _, r := range []struct{ name, text, want string }{
		{"an empty file", "", "f:1:1: found no host"},
		{"a sentence", "hello\n", "want the output of terraform output -json, an Ansible inventory, kubeone.yaml, or k0sctl.yaml"},
		{"our own inventory", string(inventory.Example()), "not a list of hosts that ha-install can import"},
		{"all mistakes at once", "[masters]\na b\n[x:y]\n[nodes:children]\nnone\n", "f:2:1: a word after|f:3:1: a section of an unknown|f:5:1: the group none has no section"},
		{"an open quote", "[masters]\na ansible_password='" + secret + "\n", "f:2:1: a quotation is not closed"},
		{"a circle of groups", "[a:children]\nb\n[b:children]\na\n", "f:4:1: the group a would contain itself"},
		{"a huge range", "[nodes]\nw[0:99999]\n", "f:2:1: the range has more than 1000 hosts"},
		{"an address from a template", "[masters]\na ansible_host='{{ vars.a }}'\n", "f:2:1: ansible_host is a template"},
		{"names that become equal", "[masters]\ncp_1\nCP-1\n", "f:3:1: cp-1 is also the name of the host on line 2"},
		{"no role", "[web]\na\n", "found no host|none of their groups names a role: a"},
		{"a list of hosts in YAML", "masters:\n  hosts:\n    - a\n", "f:2:1: hosts is not a mapping"},
		{"a password that is an alias", "masters:\n  hosts:\n    a: {ansible_password: *s3cr3t}\n", "f:3:"},
		{"an alias in itself", "all: &a\n  children: {b: *a}\n", "too deep"},
		{"a vault", "$ANSIBLE_VAULT;1.1;AES256\n3132\n", "encrypted with Ansible Vault"},
		{"a script", "#!/bin/sh\necho {}\n", "ha-install runs none"},
		{"a plugin", "plugin: amazon.aws.aws_ec2\n", "ha-install runs none"},
		{"Terraform without -json", "master_ips = [\n  \"192.0.2.1\",\n]\n", "use the output of terraform output -json"},
		{"Terraform before apply", "{}\n", "found no host"},
		{"JSON with a comment", "// staging\n{}\n", "f:1:1: not valid JSON"},
		{"YAML from a web page", "all:\u00a0\n  hosts:\n    a: {b: c}\n", "no-break space"},
		{"JSON that is cut off", "{\n" + output("master_ips", `["192.0.2.1"`)[:40], "f:2:1: the JSON is cut off"},
		{"lists of different lengths", "{" + output("master_ips", `["192.0.2.1"]`) + "," + output("master_names", `["a", "b"]`) + "}", "differ in their length"},
		{"a machine without an address", "{" + output("master_ips", "[\"192.0.2.1\",\nnull]") + "}", "f:2:1: a host has no address"},
		{"only sensitive outputs", `{"master_ips": {"sensitive": true, "value": ["192.0.2.1"]}}`, "the output master_ips is sensitive"},
		{"an unknown role", k0s + "    - {role: boss, ssh: {address: a}}\n", "f:4:1: a host's role is missing or not known"},
		{"an address from the environment", k0s + "    - role: worker\n      ssh:\n        address: ${IP}\n", "f:6:1: address is a template"},
	} {
		_, err := Parse(Source{Name: "f", Data: []byte(r.text)})
		for want := range strings.SplitSeq(r.want, "|") {
			if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "s3cr3t") {
				t.Errorf("%s: got %s\nwant %s", r.name, got, want)
			}
		}
	}
}

func TestAKeyInThePlaceOfItsPathIsNotCopied(t *testing.T) {
	got := everything(Source{
		Name: "f", Data: []byte("a ha_install_role=master\n"),
		Beside: fstest.MapFS{
			"host_vars/a.yml":    {Data: []byte("ansible_private_key_file: |\n  -----BEGIN OPENSSH PRIVATE KEY-----\n  s3cr3t\n")},
			"group_vars/all.yml": {Data: []byte("$ANSIBLE_VAULT;1.1;AES256\n3132\n")},
		},
	})
	if strings.Contains(got, "s3cr3t") || !strings.Contains(got, "the path of the SSH key is not valid") || !strings.Contains(got, "group_vars/all.yml:1:1: warning: the file is encrypted") {
		t.Error(got)
	}
}

func TestOurOwnInventoriesAreNoOtherToolsFiles(t *testing.T) {
	examples, err := filepath.Glob("../examples/*.yaml")
	if err != nil || len(examples) == 0 {
		t.Fatal(examples, err)
	}
	for _, name := range examples {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if format := Recognize([]byte(strings.Replace(string(text), "apiVersion:", "apiVerison:", 1))); format != "" {
			t.Errorf("%s with a typo is %s", name, format)
		}
	}
}
