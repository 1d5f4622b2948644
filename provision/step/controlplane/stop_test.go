package controlplane

import (
	"os/exec"
	"strings"
	"testing"
)

// Only the script's loop over the leases runs here: the rest ends processes.
func TestLeasesAreReleasedByHostname(t *testing.T) {
	t.Parallel()
	_, loop, _ := strings.Cut(StopComponentsScript, "for lease in")
	loop, _, _ = strings.Cut(loop, "done\n")
	const stubs = `node=cp-1.example.com signed=$1
uname() { echo cp-1; }
kubectl() { case $5 in get) echo "$signed" ;; patch) echo released ;; esac; }
`
	for holder, want := range map[string]int{"cp-1_x": 2, "cp-1.example.com_x": 2, "cp-10_x": 0} {
		out, err := exec.CommandContext(t.Context(), "sh", "-euc", stubs+"for lease in"+loop+"done", "sh", holder).CombinedOutput()
		if err != nil || strings.Count(string(out), "released") != want {
			t.Errorf("%s: %q, %v", holder, out, err)
		}
	}
}

func TestNewConnectionsAreRefusedOnlyWithoutAShutdownDelay(t *testing.T) {
	t.Parallel()
	const stubs = `tr() { printf '%s\n' kube-apiserver --secure-port=6443 "$flag"; }
iptables() { :; }
sleep() { :; }
alias systemd-run=echo
`
	for flag, refused := range map[string]bool{"--v=2": true, "--shutdown-delay-duration=0s": true, "--shutdown-delay-duration=10s": false} {
		out, err := exec.CommandContext(t.Context(), "sh", "-euc", "flag=$1\n"+stubs+refuseNewFunction+"refuse_new $$", "sh", flag).CombinedOutput()
		for _, verb := range []string{"-I", "-D"} {
			if err != nil || strings.Contains(string(out), verb+" INPUT -p tcp --syn --dport 6443 -j REJECT") != refused {
				t.Errorf("%s: %q, %v", flag, out, err)
			}
		}
	}
}
