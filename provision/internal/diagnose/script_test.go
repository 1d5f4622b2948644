package diagnose

import (
	"os/exec"
	"testing"
)

// The journal is that of a kubelet 1.37 with a forbidden label, shortened.
func TestAnErrorOfSeveralLinesIsQuotedWhole(t *testing.T) {
	const journal = `1.0 w-1 systemd[1]: Started kubelet.service.
1.1 w-1 kubelet[9]: E0101 00:00:01.100000    9 run.go:72] "command failed" err=<
1.1 w-1 kubelet[9]:         failed to validate kubelet flags: unknown labels: [node-role.kubernetes.io/worker]
1.1 w-1 kubelet[9]:         --node-labels must begin with an allowed prefix
1.1 w-1 kubelet[9]:  >
1.2 w-1 systemd[1]: kubelet.service: Failed with result 'exit-code'.`
	script := exec.CommandContext(t.Context(), "sh", "-c", `systemctl() { :; }; ss() { :; }; journalctl() { echo "$0"; }; . ./last_words.sh`, journal, "unit=kubelet")
	out, err := script.Output()
	if err != nil {
		t.Fatal(err)
	}
	const want = "failed to validate kubelet flags: unknown labels: [node-role.kubernetes.io/worker] --node-labels must begin with an allowed prefix"
	if kind, words := classifyEnd(Kubelet, parse(string(out)).logs[0].runs[0].lines); kind != BadConfig || quotation(words) != want {
		t.Errorf("%s: %s", kind, quotation(words))
	}
}
