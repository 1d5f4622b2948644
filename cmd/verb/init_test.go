package verb

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
)

const listedHosts = `[masters]
cp-1 ansible_host=192.0.2.11 ansible_password=s3cr3t
cp-2 ansible_host=192.0.2.12
cp-3 ansible_host=192.0.2.13
[workers:children]
gpu
[gpu]
192.0.2.[41:42]
`

func saveList(t *testing.T, file, text string) string {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestInitFromAList(t *testing.T) {
	dir := t.TempDir()
	list, file := saveList(t, filepath.Join(dir, "hosts.ini"), listedHosts), filepath.Join(dir, "inventory.yaml")
	code, _, errOut := run(t, "", "init", "--from", list, file)
	for _, want := range []string{"took 3 masters, 2 workers, 0 balancers", "hosts.ini:2:1: warning: not carried over: ansible_password", "spec.endpoint.host"} {
		if code != 0 || !strings.Contains(errOut, want) {
			t.Errorf("exit code %d, and no %q in %s", code, want, errOut)
		}
	}
	text := readPage(t, file)
	if strings.Contains(text+errOut, "s3cr3t") {
		t.Error("the password was copied")
	}
	if code, out, _ := run(t, listedHosts, "init", "--from", "-"); code != 0 || out != text {
		t.Errorf("through pipes: exit code %d\n%s", code, out)
	}
	if code, out, errOut := run(t, strings.Replace(text, "host: #", "host: 192.0.2.100 #", 1), "validate", "-"); code != 0 || !strings.Contains(out, "3 masters, 2 workers") {
		t.Errorf("with an endpoint: exit code %d: %s%s", code, out, errOut)
	}
	if code, _, _ := run(t, "a ha_install_role=master\n", "init", "--from", "-", file); code == 0 || readPage(t, file) != text {
		t.Errorf("over an existing file: exit code %d", code)
	}
}

func TestInitWritesNothingFromAWrongList(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "inventory.yaml")
	for from, want := range map[string]int{saveList(t, filepath.Join(dir, "hosts"), "[masters]\na b\n"): 3, filepath.Join(dir, "absent"): 3, "": 64} {
		code, _, errOut := run(t, "", "init", "--from", from, file)
		if _, err := os.Stat(file); code != want || err == nil {
			t.Errorf("%q: exit code %d, want %d and no file: %s", from, code, want, errOut)
		}
	}
}

func TestAnotherToolsFileGetsOneLine(t *testing.T) {
	for _, name := range []string{"kubespray/inventory.ini", "ansible.yaml", "terraform.json", "kubeone.json", "k0sctl.yaml"} {
		file := "../../inventory/hostlist/testdata/" + name
		for _, verb := range []string{"validate", "apply", "status"} {
			code, _, errOut := run(t, "", verb, file)
			if code != 3 || strings.Count(errOut, "\n") != 1 || !strings.Contains(errOut, "ha-install init --from "+file) {
				t.Errorf("%s %s: exit code %d: %s", verb, name, code, errOut)
			}
		}
	}
}

func TestHostsFromAListAtEachRun(t *testing.T) {
	file := writeInventory(t, func(text string) string {
		return text + "  hostsFrom: hosts.ini\n  groups: [{name: gpu}, {name: empty}]\n"
	})
	list := filepath.Join(filepath.Dir(file), "hosts.ini")
	expect := func(wantCode int, want string, args ...string) {
		t.Helper()
		if code, out, errOut := run(t, "", args...); code != wantCode || !strings.Contains(out+errOut, want) {
			t.Errorf("%s: exit code %d, want %d and %q: %s%s", args, code, wantCode, want, out, errOut)
		}
	}
	expect(3, "spec.hostsFrom", "validate", file)
	saveList(t, list, "[gpu]\nw-1 ansible_host=127.0.0.9 ip=198.51.100.31 ha_install_role=worker\n")
	expect(0, "1 worker", "validate", file)
	saveList(t, list, "[gpu]\nw-1 ansible_host=127.0.0.9 ip=198.51.100.31 ha_install_role=worker\nw-2\n")
	expect(0, "hosts.ini:3:1: warning: left out, because none of their groups names a role: w-2", "validate", file)
	expect(0, "w-1\n", "__complete", "remove", file, "")
	expect(0, "gpu\nempty\n", "__complete", "upgrade", file, "--group", "")
	expect(64, `no node in a group "empty"`, "upgrade", "--group", "empty", file)
	expect(64, `no node in a group ""`, "upgrade", "--group", "", file)
	saveList(t, list, "[workers]\nw-1 ansible_host=127.0.0.9 ip=198.51.100.11\n")
	expect(3, "hosts.ini:2:1: hosts.w-1.internalAddress: the same as", "validate", file)
}

func TestEveryShapeRunsPods(t *testing.T) {
	const pending = "no host accepts ordinary pods"
	for shape, hosts := range map[string]string{"one": "1 master", "three": "3 masters, 0 workers", "workers": "3 masters, 1 worker"} {
		_, text, _ := run(t, "", "init", "--shape", shape)
		code, out, errOut := run(t, text, "validate", "-")
		if code != 0 || !strings.Contains(out, hosts) || strings.Contains(out+errOut, pending) {
			t.Errorf("%s: exit code %d: %s%s", shape, code, out, errOut)
		}
		if !strings.Contains(text, "autoRenew: true") || !strings.Contains(text, "version: "+inventory.TestedVersions[len(inventory.TestedVersions)-1]) {
			t.Errorf("%s does not renew its certificates, or lacks the newest tested release", shape)
		}
		if _, out, errOut = run(t, strings.ReplaceAll(text, "taints: []", ""), "validate", "-"); strings.Contains(out+errOut, pending) != (shape != "workers") {
			t.Errorf("%s without its empty taints: %s%s", shape, out, errOut)
		}
	}
	if code, _, _ := run(t, "", "init", "--shape", "two"); code != 64 {
		t.Errorf("an unknown shape: exit code %d", code)
	}
}

func TestInitNamesEachClusterAfterItsPlace(t *testing.T) {
	for file, want := range map[string]string{
		"infra/prod.yaml": "prod", "Shop_EU/inventory.yaml": "shop-eu", "infra/2027.yaml": "infra", "no/cluster.yaml": "example",
	} {
		for shape := range inventory.ExampleShapes() {
			file := filepath.Join(t.TempDir(), file)
			if err := os.Mkdir(filepath.Dir(file), 0o700); err != nil {
				t.Fatal(err)
			}
			run(t, "", "init", "--shape", shape, file)
			if c, _, err := inventory.Parse(file, []byte(readPage(t, file))); err != nil || c.Metadata.Name != want {
				t.Errorf("%s, %s: want the name %s: %v", file, shape, want, err)
			}
		}
	}
}
