package templates

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestTheLimitsFollowTheHost(t *testing.T) {
	for _, row := range []struct {
		memoryMiB, cores, threads int
		wanted, want              string
	}{
		{1700, 2, 13000, "reserve processes", " --system-reserved=cpu=70m,memory=277Mi,pid=1000 --pod-max-pids=3250"},
		{480, 1, 3600, "reserve", " --system-reserved=cpu=60m,memory=120Mi,pid=360"},
		{65536, 64, 500000, "reserve processes", " --system-reserved=cpu=500m,memory=1779Mi,pid=1000 --pod-max-pids=32768"},
		{4096, 2, 30000, "", ""},
	} {
		dir := t.TempDir()
		for name, content := range map[string]string{
			"meminfo": fmt.Sprintf("MemTotal:   %d kB\nMemFree: 1 kB", row.memoryMiB<<10), "pid_max": "4194304",
			"threads-max": fmt.Sprint(row.threads),
		} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(content+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		script := strings.NewReplacer("/proc/sys/kernel", dir, "/proc", dir, "$(nproc)", fmt.Sprint(row.cores)).Replace(KubeletLimitsScript())
		sh := exec.CommandContext(t.Context(), "sh", append([]string{"-c", script, "sh", dir + "/env"}, strings.Fields(row.wanted)...)...)
		sh.Env = append(os.Environ(), "KUBELET_CONFIG_ARGS=--config=c")
		out, err := sh.CombinedOutput()
		got, _ := os.ReadFile(dir + "/env")
		if want := `KUBELET_CONFIG_ARGS="--config=c` + row.want + "\"\n"; err != nil || string(got) != want {
			t.Errorf("got %s, want %s%s %v", got, want, out, err)
		}
	}
}

func TestTheOwnersLimitsWin(t *testing.T) {
	c := clusters.Prod()
	c.Spec.Kubeadm.KubeletConfiguration = map[string]any{"kubeReserved": map[string]any{"cpu": "1"}}
	h := clusters.Host(c, "w-1")
	if got := string(kubeletLimits(c, h).Content); !strings.Contains(got, kubeletLimitsEnv+" processes\n") {
		t.Errorf("got\n%s", got)
	}
	h.KubeletArgs = []inventory.Arg{{Name: "pod-max-pids", Value: "100"}}
	if got := string(kubeletLimits(c, h).Content); strings.Contains(got, "processes") {
		t.Errorf("got\n%s", got)
	}
}
