package upgrade

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// unpin moves aside only the checkpoints that would keep a kubelet from starting.
func TestUnpin(t *testing.T) {
	t.Parallel()
	tests := []struct{ name, config, how, want string }{
		{"the same policies", "maxPods: 110\ncpuManagerPolicy: static\n", "others", "cpu memory"},
		{"another policy", "memoryManagerPolicy: Static\ncpuManagerPolicy: static\n", "others", "cpu"},
		{"the defaults", "maxPods: 110\n", "others", "memory"},
		{"the reservations changed", "cpuManagerPolicy: static\n", "all", ""},
	}
	for _, tt := range tests {
		dir := t.TempDir()
		for name, text := range map[string]string{
			"config.yaml": tt.config, "cpu_manager_state": `{"policyName":"static","defaultCpuSet":"0-1","checksum":1}`, "memory_manager_state": `{"policyName":"None"}`,
		} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		script := "set -eu\n" + strings.ReplaceAll(unpinFunction, "/var/lib/kubelet", dir) + `unpin "$1" "$2"`
		if out, err := exec.CommandContext(t.Context(), "sh", "-c", script, "sh", dir+"/config.yaml", tt.how).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", tt.name, err, out)
		}
		var left []string
		for _, manager := range []string{"cpu", "memory"} {
			if _, err := os.Stat(filepath.Join(dir, manager+"_manager_state")); err == nil {
				left = append(left, manager)
			}
		}
		if got := strings.Join(left, " "); got != tt.want {
			t.Errorf("%s: the checkpoints of %q are left, want %q", tt.name, got, tt.want)
		}
	}
}
