//go:build e2e

package e2e

import (
	"maps"
	"testing"
	"time"
)

const (
	hardeningFile = "/etc/ssh/sshd_config.d/00-hardening.conf"
	// Unlike a reload, a restart returns only when sshd listens again.
	restartSSHD   = "systemctl reset-failed ssh && systemctl restart ssh"
	undoHardening = "rm -f " + hardeningFile + " && " + restartSSHD
)

// forbiddenTunnels hardens sshd on the masters of a healthy cluster. No verb may take it for a dead one.
func forbiddenTunnels(t *testing.T) {
	path, store := writeInventory(t, nil, nil), t.TempDir()
	awaitFaultless(t, path, 3*time.Minute)
	from := backedUp(t, ha(t, "backup", "create", "-o", "json", "--directory", store, path)).Path
	repair := func(words ...string) []string {
		return append(words, "--confirm", clusterName, "--backup-directory", store)
	}
	const processes = "pidof etcd kube-apiserver kubelet"
	before := onEach(t, masters, processes)
	t.Cleanup(func() { onEach(t, masters, undoHardening) })
	both := [][]string{repair("restore", "--from", from), {"certs", "renew", "--all"}, {"certs", "rotate-ca"}, {"reboot"}}
	for setting, refused := range map[string][][]string{
		"PermitOpen 127.0.0.1:*": both, // etcd can still be asked
		"AllowTcpForwarding no":  append(both, repair("recover", "--way", "survivor"), repair("reset")),
	} {
		onEach(t, masters, "echo '"+setting+"' >"+hardeningFile+" && "+restartSSHD)
		printed := ha(t, "status", "--timeout", "15s", path).stdout
		if !(causedFault{kind: "tunnels-forbidden", host: "cp-1"}).isFirstInJSON(t, path) {
			t.Fatalf("with %s, status names another cause:\n%s", setting, printed)
		}
		cause := firstCause.FindStringSubmatch(printed)
		t.Logf("%s\n%s", printed, shell(t, cause[2], cause[3]))
		for _, verb := range refused {
			wantPrinted(t, ha(t, append(verb, path)...), 3, "sshd forbids tunnels on cp-1, cp-2, cp-3")
		}
	}
	if after := onEach(t, masters, processes); !maps.Equal(before, after) {
		t.Errorf("the processes were %q, and are %q", before, after)
	}
}
