package verb

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

const metricsScript = "../docs/monitoring/write-metrics.sh"

func TestTheManualListsEveryMetric(t *testing.T) {
	names := func(pattern, text string) (all []string) {
		for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
			all = append(all, match[1])
		}
		slices.Sort(all)
		return all
	}
	written := names(`# TYPE (\w+)`, readPage(t, "../view/metrics/testdata/healthy.prom"))
	listed := names("(?m)^\\| `(ha_install_\\w+)` ", readPage(t, "../docs/monitoring.md"))
	if len(written) == 0 || !slices.Equal(written, listed) {
		t.Errorf("written: %v\nin docs/monitoring.md: %v", written, listed)
	}
}

func TestTheManualListsEveryAlert(t *testing.T) {
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert, For string
				Labels     struct{ Severity string }
			}
		}
	}
	if err := yaml.Unmarshal([]byte(readPage(t, "../docs/monitoring/rules.yaml")), &file); err != nil {
		t.Fatal(err)
	}
	page, rules := readPage(t, "../docs/monitoring.md"), file.Groups[0].Rules
	for _, r := range rules {
		row := fmt.Sprintf("\n\\| `%s` \\|[^|]+\\| ?%s \\| %s \\|", r.Alert, r.For, r.Labels.Severity)
		if !regexp.MustCompile(row).MatchString(page) {
			t.Errorf("docs/monitoring.md has no row for %+v", r)
		}
	}
	if n := strings.Count(page, "\n| `HaInstall"); n != len(rules) {
		t.Errorf("docs/monitoring.md lists %d alerts, and rules.yaml has %d", n, len(rules))
	}
}

// TestTheMetricsScriptKeepsTheFileAfterAnError gives the script a stand-in for ha-install.
func TestTheMetricsScriptKeepsTheFileAfterAnError(t *testing.T) {
	script, err := filepath.Abs(metricsScript)
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		status, want int // exit codes
		content      string
	}{
		{0, 0, "prometheus"},
		{10, 0, "prometheus"},
		{11, 0, "prometheus"},
		{12, 0, "prometheus"},
		{13, 0, "prometheus"},
		{3, 3, "old"},
		{1, 1, "old"},
	} {
		dir := t.TempDir()
		for name, content := range map[string]string{
			"ha-install": fmt.Sprintf("#!/bin/sh\necho \"$3\"\nexit %d\n", row.status),
			"prod.prom":  "old",
		} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o755); err != nil {
				t.Fatal(err)
			}
		}
		job := exec.CommandContext(t.Context(), script, "inventory.yaml", "prod.prom")
		job.Dir, job.Env = dir, []string{"PATH=" + dir + string(os.PathListSeparator) + os.Getenv("PATH")}
		err := job.Run()
		got := strings.Join(strings.Fields(readPage(t, filepath.Join(dir, "prod.prom"))), " ")
		if got != row.content || job.ProcessState.ExitCode() != row.want {
			t.Errorf("%+v: the file has %q, and the script ended with %v", row, got, err)
		}
	}
}
