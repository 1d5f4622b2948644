//go:build e2e

package e2e

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
)

// otherAddress is free in the lab's network.
const otherAddress = "198.51.100.199"

// breakOffWithAnotherEndpoint starts an install with a wrong endpoint, and powers the first
// master off while kubeadm creates certificates.
func breakOffWithAnotherEndpoint(t *testing.T, release string) {
	t.Helper()
	wrong := writeInventoryOf(t, release, nil, func(d document) { d.spec()["endpoint"].(map[string]any)["host"] = otherAddress })
	off := false
	r := haActing(t, func(line string, installer *os.Process) {
		var e event
		if off || json.Unmarshal([]byte(line), &e) != nil || e.Phase != "init" || !strings.Contains(e.Message, `Generating "etcd/server"`) {
			return
		}
		off = true
		turnOff(t, "cp-1")
		_ = installer.Kill() // it may have ended
	}, "apply", "-o", "json", wrong)
	if !off {
		t.Fatalf("kubeadm init has made no certificates\n%s", r.tail())
	}
	turnOn(t, "cp-1")
	if made := shell(t, "cp-1", "ls /etc/kubernetes/pki /etc/kubernetes/manifests 2>/dev/null; exit 0"); !strings.Contains(made, "apiserver.crt") || strings.Contains(made, "etcd.yaml") {
		t.Fatalf("want certificates but no etcd on cp-1, got:\n%s", made)
	}
}

// wantOneEndpoint checks that the masters' certificates and kubeconfigs lack otherAddress.
func wantOneEndpoint(t *testing.T) {
	t.Helper()
	const names = `openssl x509 -in /etc/kubernetes/pki/apiserver.crt -noout -ext subjectAltName; grep -h server: /etc/kubernetes/*.conf`
	for host, text := range onEach(t, masters, names) {
		if strings.Contains(text, otherAddress) || !strings.Contains(text, "server: https://") {
			t.Errorf("%s: the interrupted run's endpoint remains:\n%s", host, text)
		}
	}
}
