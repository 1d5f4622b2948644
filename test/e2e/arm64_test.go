//go:build e2e

package e2e

import (
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ha-install/ha-install/test/fake/mirror"
	"github.com/ha-install/ha-install/test/lab"
)

const armMachine = "vm-3"

// With three masters, two cores leave the emulator too little time.
var amd64Nodes = []string{"cp-1", "w-1"}

// arm64Worker joins an emulated arm64 machine to a running amd64 cluster. It leaves no cluster.
func arm64Worker(t *testing.T) { inOrder(t, lifeOfAnARM64Worker(t)...) }

func lifeOfAnARM64Worker(t *testing.T) []part {
	asOperatorOfBothArchitectures(t)
	hosts := besideMachine(t, armMachine, amd64Nodes...)
	before := writeInventory(t, hosts, func(d document) {
		withoutSoftware(d)
		d.spec()["hosts"] = slices.DeleteFunc(d.spec()["hosts"].([]any), func(h any) bool { return h.(map[string]any)["name"] == armMachine })
	})
	path := writeInventory(t, hosts, withoutSoftware)
	return []part{
		{"an amd64 cluster", func(t *testing.T) { installWith(t, before) }},
		{"a bundle for amd64 is refused", func(t *testing.T) {
			r := ha(t, "preflight", writeInventory(t, hosts, fromBundle(theLab.Bundle(lab.DefaultVersion))))
			r.want(t, 4)
			wantSaid(t, r, "bundle create --arch arm64,amd64")
		}},
		{"join", func(t *testing.T) {
			installWith(t, path)
			wantKubelets(t, lab.DefaultVersion, append([]string{armMachine}, amd64Nodes...)...)
		}},
		{"each host has its own architecture", wantOwnArchitectures},
		{"a pod reaches another architecture", podReachesAMD64},
	}
}

// asOperatorOfBothArchitectures is asNewOperator with the mirror that also has arm64.
func asOperatorOfBothArchitectures(t *testing.T) {
	dir := filepath.Join(theLab.Cache, lab.ARM64Dir, "mirror")
	if _, err := os.Stat(dir); err != nil {
		t.Fatalf("%v; `go run ./test/lab/software -arm64` makes it", err)
	}
	both, err := mirror.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(both)
	t.Cleanup(server.Close)
	asNewOperator(t, server.URL)
}

func wantOwnArchitectures(t *testing.T) {
	const (
		// The low byte of e_machine in the ELF header.
		programs = `for file in /usr/local/bin/* /opt/cni/bin/*; do od -An -j 18 -N 1 -t x1 "$file"; done | sed 's/ 3e/amd64/; s/ b7/arm64/'`
		images   = `ctr -n k8s.io images ls | grep -o 'linux/[a-z0-9]*' | cut -d / -f 2`
		packages = `dpkg-query --show --showformat '${Architecture}\n' | grep -vx all`
	)
	for node, want := range map[string]string{"cp-1": "amd64", "w-1": "amd64", armMachine: "arm64"} {
		if got := kubectl(t, "get", "node", node, "-o", "jsonpath={.status.nodeInfo.architecture}"); got != want {
			t.Errorf("the Node %s is %s, want %s", node, got, want)
		}
		for what, script := range map[string]string{"programs": programs, "images": images, "packages": packages} {
			if got := shell(t, node, script+" | sort -u"); got != want {
				t.Errorf("%s has %s for %q, want only %s", node, what, got, want)
			}
		}
	}
}

// podReachesAMD64 asks a Service by its name, from a pod on the machine.
func podReachesAMD64(t *testing.T) {
	run := func(pod, node string) {
		kubectl(t, "run", pod, "--image", echoImage, "--image-pull-policy", "Never", "--overrides", `{"spec":{"nodeName":"`+node+`"}}`)
	}
	run("on-amd64", "w-1")
	run("on-arm64", armMachine)
	kubectl(t, "expose", "pod", "on-amd64", "--port", "8080")
	kubectl(t, "wait", "--for", "condition=Ready", "--timeout", "55s", "pod/on-amd64", "pod/on-arm64")
	const script = "uname -m && /echo get $0 >/dev/null && /echo once $0"
	if got, want := kubectl(t, "exec", "on-arm64", "--", "sh", "-c", script, "http://on-amd64.default.svc.cluster.local:8080"), "aarch64\non-amd64"; got != want {
		t.Errorf("the pod says %q, want %q", got, want)
	}
}
