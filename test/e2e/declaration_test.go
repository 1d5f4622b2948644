//go:build e2e

package e2e

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/ha-install/ha-install/inventory"
	product "github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/templates/fields"
)

// damagesOf returns the scripts that each take an item from a host, and leave its daemons running.
func damagesOf(kind, name string, comparedByContent bool) []string {
	switch kind {
	case "file":
		if comparedByContent && strings.Contains(name, "/containerd") {
			return []string{"rm " + name, "echo '# by hand' >>" + name}
		}
		return []string{"rm " + name}
	case "unit":
		if name == "keepalived" { // only a package's unit can be masked
			return []string{"systemctl disable " + name, "systemctl mask " + name}
		}
		return []string{"systemctl disable " + name}
	case "kernel setting":
		return []string{"sysctl -w " + name + "=0", "echo '" + name + " = 0' >/etc/sysctl.d/99-hardening.conf"}
	case "program":
		return []string{`rm "$(command -v ` + name + `)"`}
	case "package":
		return []string{"dpkg --remove " + name}
	case "image":
		return []string{"ctr -n k8s.io images ls -q | grep '^" + name + "[:@]' | xargs ctr -n k8s.io images rm"}
	}
	return nil
}

// printedRemedy matches the command at the end of a warning.
var printedRemedy = regexp.MustCompile(`run (ha-install .*)$|run there as root: (.*)$`)

// warningsAbout returns those that name a host first.
func warningsAbout(t *testing.T, path, host string) (warnings []string, passed bool) {
	t.Helper()
	_, r := statusOf(t, path)
	var s struct{ Warnings []string }
	if err := json.Unmarshal([]byte(r.stdout), &s); err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(s.Warnings, func(w string) bool { return !strings.HasPrefix(w, host+": ") || !strings.Contains(w, "; ") }), r.code == 0
}

// noticedAndRepaired demands a warning about something, and runs its command as printed.
func noticedAndRepaired(t *testing.T, path, host, about string, stopsReboot bool) {
	t.Helper()
	warnings, passed := warningsAbout(t, path, host)
	i := slices.IndexFunc(warnings, func(w string) bool { return strings.Contains(w, about+" ") && printedRemedy.MatchString(w) })
	if i < 0 {
		t.Fatalf("no warning has a command for %s: %q", about, warnings)
	}
	t.Log(warnings[i])
	if stopsReboot && passed && strings.Contains(warnings[i], "next boot") {
		ha(t, "reboot", "--plan", path, host).want(t, 3, about)
	}
	m := printedRemedy.FindStringSubmatch(warnings[i])
	onHost, here, _ := strings.Cut(m[2], "; then run ")
	if onHost != "" {
		shell(t, host, onHost)
	}
	if line := cmp.Or(here, m[1]); line != "" {
		ha(t, strings.Fields(line)[1:]...).want(t, 0)
	}
	const slowProbe = "no answer in time over our own connection" // while a restarted kubelet keeps the shared cores busy
	warnings, passed = warningsAbout(t, path, host)
	// apply restarts no API server for a file that is back, so that warning stays until the reboot.
	warnings = slices.DeleteFunc(warnings, func(w string) bool { return strings.Contains(w, "kube-apiserver has not read") })
	if slices.ContainsFunc(warnings, func(w string) bool { return !strings.Contains(w, slowProbe) }) {
		t.Fatalf("after the command: %q", warnings)
	} else if !passed || len(warnings) > 0 {
		awaitVerdict(t, path, time.Minute, "PASS after the command", func(r result) bool { return passes(r) && !strings.Contains(r.stdout, slowProbe) })
	}
}

// everyDeclaredItem damages each item of the declaration in turn, on the first host that has it. What a
// kubelet gets from kubeadm comes back in another way on a master, so both lose that. Last, these hosts reboot.
func everyDeclaredItem(t *testing.T) {
	path := writeInventory(t, nil, func(d document) {
		d.spec()["backup"] = map[string]any{"schedule": "24h", "copies": []map[string]any{{"to": "masters://" + copyDir}}, "recipients": []string{aRecipient(t)}}
		d.spec()["certificates"] = map[string]any{"autoRenew": true}
		d.spec()["registries"] = []map[string]any{{"name": "registry.example.com", "mirror": "https://mirror.example.com"}}
		d.spec()["packages"] = []string{"socat"}
	})
	ha(t, "apply", path).want(t, 0)
	c, _, err := inventory.Parse(path, []byte(readFile(t, path)))
	if err != nil {
		t.Fatal(err)
	}
	hosts, tried := []string{"w-1", "cp-2", "lb-2"}, map[string]bool{}
	for _, host := range hosts {
		ih, _ := c.HostByName(host)
		items, err := product.Declared(c, ih)
		if err != nil || len(items) == 0 {
			t.Fatalf("%s has no items: %v", host, err)
		}
		inUse := shell(t, host, "ctr -n k8s.io containers ls 2>/dev/null || true")
		for _, item := range items {
			damages := damagesOf(string(item.Kind), item.Name, item.Sum != "")
			if len(damages) == 0 {
				t.Errorf("this test cannot damage a %s yet", item.Kind)
			}
			for _, script := range damages {
				if tried[script] && !regexp.MustCompile(`kubelet(/|\.conf)`).MatchString(script) || item.Kind == "image" && !strings.Contains(inUse, item.Name) {
					continue
				}
				tried[script] = true
				t.Run(host+" "+strings.ReplaceAll(script, "/", "_"), func(t *testing.T) {
					shell(t, host, script)
					noticedAndRepaired(t, path, host, item.Name, item.Vital)
				})
			}
		}
	}
	ha(t, append([]string{"reboot", path}, hosts...)...).want(t, 0)
	wantNothingToApply(t, path, "after the reboot")
	for _, host := range hosts {
		if warnings, _ := warningsAbout(t, path, host); len(warnings) > 0 {
			t.Errorf("after the reboot: %q", warnings)
		}
	}
}

func aRecipient(t *testing.T) string {
	t.Helper()
	id, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	return id.Recipient().String()
}

// editedByHand gives one scheduler a flag, and has an upgrade meet it.
func editedByHand(t *testing.T) {
	const lines = `clusterConfiguration.scheduler: {"extraArgs":[{"name":"v","value":"1"}]}`
	path := writeInventory(t, nil, nil)
	if r := ha(t, "upgrade", "--plan", path); r.code != 0 || strings.Contains(r.stdout+r.stderr, "inventory lacks") || strings.Contains(r.stdout+r.stderr, "did not look") {
		t.Errorf("before any edit:\n%s", r.tail())
	}
	shell(t, "cp-1", `cd /etc/kubernetes && sed 's/^    - kube-scheduler$/&\n    - --v=1/' manifests/kube-scheduler.yaml >edited && mv edited manifests/kube-scheduler.yaml && systemctl restart kubelet`)
	awaitVerdict(t, path, 2*time.Minute, "PASS with the flag", func(r result) bool { return passes(r) && !strings.Contains(r.stdout, "other values than") })
	wantSaid(t, ha(t, "plan", path), lines)
	due := writeInventory(t, nil, func(d document) {
		own, _ := d.spec()["kubeadm"].(map[string]any)
		d.spec()["kubeadm"] = fields.Merge(map[string]any{"kubeletConfiguration": map[string]any{"maxPods": 99}}, own)
	})
	shown(t, 3, "upgrade", "--backup-directory", t.TempDir(), due).want(t, 3, lines, "--accept-config")
	noticedAndRepaired(t, path, "cp-1", "kube-scheduler", false)
}

var lockedOut = causedFault{
	name: "the admins' binding is deleted", kind: "locked-out", host: "cp-1", says: "kubeadm:cluster-admins",
	make: runsKubectl("$k delete clusterrolebinding kubeadm:cluster-admins"),
	undo: runsOn("cp-1", "kubectl --kubeconfig /etc/kubernetes/super-admin.conf create clusterrolebinding kubeadm:cluster-admins --clusterrole cluster-admin --group kubeadm:cluster-admins"),
}

const restartFlannel = "; $k -n kube-flannel delete pods --all --wait=false"

var flannelCrashes = causedFault{
	name: "flannel crashes", kind: "pod-network", says: "flannel does not run", manual: true,
	make: runsKubectl(`$k -n kube-flannel patch daemonset kube-flannel --type json -p '[{"op":"add","path":"/spec/template/spec/containers/0/args/-","value":"--no-such-flag"}]'` + restartFlannel),
	undo: runsKubectl("$k -n kube-flannel rollout undo daemonset/kube-flannel" + restartFlannel),
}

// wantFewCommands counts the lines of --debug of an apply that had nothing to do.
func wantFewCommands(t *testing.T, r result) {
	t.Helper()
	for host, most := range map[string]int{"w-1": 6, "cp-1": 15, "cp-2": 15} {
		lines := regexp.MustCompile(`debug +`+host+` .*`).FindAllString(r.stderr, -1)
		if t.Logf("%d commands to %s", len(lines), host); len(lines) > most {
			t.Errorf("want %d at most:\n%s", most, strings.Join(lines, "\n"))
		}
	}
}

func fewCommands(t *testing.T) {
	path := writeInventory(t, nil, nil)
	wantNothingToApply(t, path, "after the install")
	wantFewCommands(t, ha(t, "apply", "--debug", path))
	// One more than the simulator counts: the first command of a connection checks that it has root.
	said := ha(t, "status", "--timeout", "30s", "--debug", path).stderr
	for host, most := range map[string]int{"w-1": 2, "lb-1": 3, "cp-2": 7} {
		if lines := regexp.MustCompile(`debug +`+host+` .*`).FindAllString(said, -1); len(lines) > most {
			t.Errorf("status sent %s more than %d commands:\n%s", host, most, strings.Join(lines, "\n"))
		}
	}
	for _, reading := range []string{"status", "plan", "reboot --plan"} {
		if r := ha(t, append(strings.Fields(reading), "--debug", path)...); !strings.Contains(r.stderr, "debug    w-1") {
			t.Errorf("%s --debug logs no command:\n%s", reading, r.tail())
		}
	}
}

func kubeProxyDeleted(t *testing.T) {
	path, config := writeInventory(t, nil, nil), func() string {
		return kubectl(t, "-n", "kube-system", "get", "configmap/kube-proxy", "-o", "jsonpath={.data}")
	}
	before := config()
	kubectl(t, "-n", "kube-system", "delete", "daemonset/kube-proxy", "--cascade=foreground")
	r := ha(t, "status", path)
	command := regexp.MustCompile(`kubeadm init phase addon kube-proxy .*`).FindString(r.stdout)
	if command == "" {
		t.Fatalf("status has no command:\n%s", r.stdout)
	}
	shell(t, "cp-2", command)
	kubectl(t, "-n", "kube-system", "rollout", "status", "daemonset/kube-proxy", "--timeout", "2m")
	wantText(t, "its settings", config(), before)
	awaitVerdict(t, path, time.Minute, "PASS with kube-proxy", func(r result) bool { return passes(r) && !strings.Contains(r.stdout, command) })
}
