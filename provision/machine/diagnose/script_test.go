package diagnose

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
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

// fromFiles runs the script on files below a directory, in place of the host's. The journal is the kernel's.
func fromFiles(t *testing.T, component Component, log, status, journal string) Finding {
	t.Helper()
	root := t.TempDir()
	file := filepath.Join(root, "var/log/pods/kube-system_pod_0a1b/c/3.log")
	link := filepath.Join(root, "var/log/containers", fmt.Sprintf("%s-cp-1_kube-system_%[1]s-f00dfeed.log", component))
	for name, content := range map[string]string{
		file: log, filepath.Join(filepath.Dir(link), "other"): "", filepath.Join(root, "etc/kubernetes/manifests", string(component)+".yaml"): "",
		filepath.Join(root, "var/lib/containerd/io.containerd.grpc.v1.cri/containers/f00dfeed/status"): status,
	} {
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(content), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	later := time.Now().Add(time.Second) // than the manifest
	if err := errors.Join(os.Symlink(file, link), os.Chtimes(file, later, later)); err != nil {
		t.Fatal(err)
	}
	text := strings.NewReplacer("/var/", root+"/var/", "/etc/", root+"/etc/").Replace(lastWordsScript)
	out, err := exec.CommandContext(t.Context(), "sh", "-c", `ss() { :; }; journalctl() { echo "$0"; }; `+text, journal, "pod="+string(component)).Output()
	if err != nil {
		t.Fatal(err)
	}
	r := parse(string(out))
	return r.judge(r.logs[0])
}

func TestAKillForLackOfMemoryIsRecognized(t *testing.T) {
	const (
		log    = "2027-01-04T18:00:00.0Z stderr F I0104 18:00:00.0 1 server.go:1] Serving\n"
		killed = `{"ExitCode":137,"Reason":"Error"}`
		kernel = "Out of memory: Killed process 812 (kube-controller) total-vm:1kB"
	)
	for _, row := range []struct {
		says, status, journal string
		want                  Kind
	}{
		{"containerd has seen it", `{"ExitCode":137,"Reason":"OOMKilled"}`, "", OutOfMemory},
		{"only the kernel has", killed, kernel, OutOfMemory},
		{"the kernel has killed another", killed, strings.Replace(kernel, "kube-controller", "java", 1), Unknown},
		{"it has ended by itself", `{"ExitCode":1,"Reason":"Error"}`, kernel, Unknown},
	} {
		if f := fromFiles(t, ControllerManager, log, row.status, row.journal); f.Kind != row.want || f.LastEnd.OutOfMemory != (row.want == OutOfMemory) {
			t.Errorf("%s: %+v", row.says, f)
		}
	}
}

func TestAStallIsFoundBeforeManyOtherLines(t *testing.T) {
	const stall = `2027-01-04T18:00:00.0Z stderr F {"level":"warn","caller":"wal/wal.go:845","msg":"slow fdatasync","took":"30.5s","expected-duration":"1s"}` + "\n"
	f := fromFiles(t, Etcd, stall+strings.Repeat("2027-01-04T18:00:01.0Z stderr F {}\n", 500), "", "")
	if len(f.Stalls) != 1 || f.Stalls[0].Took != 30500*time.Millisecond || f.Stalls[0].Ended.Hour() != 18 {
		t.Errorf("%+v", f.Stalls)
	}
}
