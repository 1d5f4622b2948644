package inventory

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/ha-install/ha-install/test/helper/resaved"
)

func wantSameCluster(t *testing.T, name, plain, typed string) {
	t.Helper()
	want, expected, err := Parse("f", []byte(plain))
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	got, warnings, err := Parse("f", []byte(typed))
	if err != nil || len(warnings) != len(expected) {
		t.Errorf("%s: %s", name, report(warnings, err))
	} else if diff := cmp.Diff(want, got, cmpopts.IgnoreUnexported(Cluster{}, Backup{}, Certificates{})); diff != "" {
		t.Errorf("%s (-want +got):\n%s", name, diff)
	}
}

func TestResavedExamplesMeanTheSame(t *testing.T) {
	for file, data := range examples(t) {
		for form, text := range resaved.Saved(string(data)) {
			wantSameCluster(t, file+", "+form, string(data), text)
		}
	}
}

func TestSpellingsMeanTheSame(t *testing.T) {
	for _, r := range []struct{ old, format, plain, typed string }{
		{"v1.36.3", "%s", "v1.36.3", `1.36.3 V1.36.3 "1.36.3"`},
		{"Cluster", "%s", "Cluster", "cluster CLUSTER"},
		{"v1alpha1", "%s", "v1alpha1", "V1Alpha1"},
		{"control-plane", "%s", "control-plane", "Master MASTER Control-Plane ControlPlane control_plane"},
		{"control-plane", "%s", "worker", "Worker"},
		{"load-balancer", "%s", "load-balancer", "LoadBalancer"},
		{"role:", "taints: [{key: a, effect: %s}]\n      role:", "PreferNoSchedule", "prefernoschedule"},
		{"role:", "ssh: {bastion: {address: %s}}\n      role:", "none", "None"},
		{"bundle: bundle.tar", "source: %s", "installed", "Installed"},
		{"spec:", "spec:\n  loadBalancer: {mode: %s}", "masters", "Masters"},
		{"spec:", "spec:\n  network: {cni: {plugin: %s}}", "flannel", "Flannel"},
		{"spec:", "spec:\n  network: {cni: {backend: %s}}", "host-gw", "Host-GW"},
		{"spec:", "spec:\n  network: {cni: {networkPolicy: %s}}", "enforce", `Enforce true TRUE "true" on On yes enabled`},
		{"spec:", "spec:\n  network: {cni: {networkPolicy: %s}}", "ignore", "IGNORE false False off no Disabled"},
	} {
		for _, typed := range strings.Fields(r.typed) {
			wantSameCluster(t, typed, edit(t, base, r.old, fmt.Sprintf(r.format, r.plain)), edit(t, base, r.old, fmt.Sprintf(r.format, typed)))
		}
	}
}

func TestSpecCNIIsSpecNetworkCNI(t *testing.T) {
	const short, network = "  cni: {backend: Host-GW, networkPolicy: off}\n", "  network:\n    dnsDomain: a.local\n"
	plain := base + network + "    cni: {backend: host-gw, networkPolicy: ignore}\n"
	wantSameCluster(t, "before network", plain, base+short+network)
	wantSameCluster(t, "after network", plain, base+network+short)
	wantSameCluster(t, "the long one is empty", plain, base+short+network+"    cni:\n")
	wantSameCluster(t, "the short one is empty", plain, plain+"  cni:\n")
}

func TestExtensionKeysHoldAnchors(t *testing.T) {
	const anchors = "x-unused: [1, {a: no}]\nx-ssh: &ssh {user: debian}\nX-Master: &master {role: Master, name: overridden}\nx-both: &both {<<: [*master, {ssh: *ssh}]}\n"
	wantSameCluster(t, "anchors", strings.ReplaceAll(base, "control-plane", "control-plane\n      ssh: {user: debian}"),
		anchors+strings.ReplaceAll(base, "role: control-plane", "<<: *both"))
}

func TestMessagesNameTheCause(t *testing.T) {
	for _, r := range []struct{ old, with, want string }{
		{"spec:", "spec:\n  cni: {}\n  network: {cni: {}}", "f:6:3: spec.cni: another name for spec.network.cni, which is given too (line 7)"},
		{"spec:", "spec:\n  cni: {plugin: calico}", `f:6:17: spec.network.cni.plugin: "calico" is not known`},
		{"spec:", "spec:\n  cni: {networkPolicy: maybe}", `f:6:24: spec.network.cni.networkPolicy: "maybe" is not known`},
		{"spec:", "spec:\n  networkPolicy: on", "it belongs at spec.network.cni.networkPolicy"},
		{"spec:", "spec:\n  pod_cidr: a", "it belongs at spec.network.podCIDR"},
		{"spec:", "spec:\n  port: 1", "it belongs at spec.endpoint.port or spec.ssh.port"},
		{"spec:", "ssh: {}\nspec:", "it belongs at spec.ssh"},
		{"role:", "user: a\n      role:", "it belongs at spec.hosts[].ssh.user"},
		{"spec:", "spec:\n  x-a: 1", "x- belong at the top level"},
		{"spec:", "common: &c {}\nspec:", `call it "x-common"`},
		{"spec:", "x-a: &a {prot: 1}\nspec:\n  ssh: *a", "f:5:10: spec.ssh.prot: unknown field; did you mean port?"},
		{"cp-1", "CP-1.Example.com.", "write cp-1.example.com"},
		{"cp-1", "192.0.2.11", "is an address, not a name"},
		{"cp-1", "cp-1." + strings.Repeat("a", 59), "has 64 characters"},
		{"cp-1", "cp-1..com", "is not a host name"},
		{"cp-1", "cp–1", "a typographic dash (U+2013)"},
		{"Cluster", "Ｃluster", "a full-width character"},
		{"v1.36.3", "v1.36.3\u200b", "an invisible character (U+200B)"},
		{"bundle.tar", "“bundle.tar”", "f:27:13: warning: YAML reads a curly quotation mark"},
		{"  name: lab", "\u00a0\u00a0name: lab", "f:4:1: YAML reads a no-break space"},
		{"name: lab", "name:\u00a0lab", "a no-break space"},
		{"kind: ", "kind:\u00a0", "f:2:6: not YAML: a no-break space"},
		{"- name: cp-1", "– name: cp-1", "f:11:5: not YAML: a typographic dash"},
		{"- name: cp-1", "-name: cp-1", "f:11:5: not YAML: no space after the dash"},
		{"address: ", "address:", "f:12:7: not YAML: no space after the colon"},
		{"name: lab", "name:lab", "a space after the colon"},
		{"kind: ", "kind = ", `"=" instead of a colon`},
		{"bundle.tar", `"C:\Users\b.tar"`, "a backslash in double quotes"},
		{"bundle.tar", `"C:\k8s\b.tar"`, "a backslash in double quotes"},
		{"bundle.tar", "*.tar", `begins with "*"`},
		{"bundle.tar", "{{ bundle }}", "template placeholder"},
		{"spec:", "<<<<<<< HEAD\nspec:", "f:5:1: not YAML: a merge conflict marker"},
		{"apiVersion", "$ cat f\napiVersion", "f:1:1: not YAML: a line of a shell command"},
		{"apiVersion", "```yaml\napiVersion", "a Markdown code fence"},
		{"apiVersion", "  apiVersion", "indent all top-level keys alike"},
		{"apiVersion", `{\rtf1 apiVersion`, "rich text"},
		{"kind", "\x1b[36mkind", "f:2:1: a terminal's escape code"},
	} {
		_, warnings, err := Parse("f", []byte(edit(t, base, r.old, r.with)))
		if got := report(warnings, err); !strings.Contains(got, r.want) || strings.Contains(got, "\n") {
			t.Errorf("%q: got %s\nwant only %s", r.with, got, r.want)
		}
	}
}

func TestHasHostname(t *testing.T) {
	for _, r := range []struct {
		name, hostname string
		want           bool
	}{
		{"cp-1", "CP-1.example.com", true},
		{"cp-1.example.com", "cp-1", true},
		{"cp-1.example.com", "cp-1.Example.com.", true},
		{"cp-1.example.com", "cp-1.example.org", false},
		{"cp-10.example.com", "cp-1", false},
		{"cp-1", "", false},
	} {
		if got := (Host{Name: r.name}).HasHostname(r.hostname); got != r.want {
			t.Errorf("%s and %s: %v", r.name, r.hostname, got)
		}
	}
}
