//go:build e2e

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/test/fake/s3server"
)

// theManualsWalk runs the commands of "From nothing to production" in order, on the installed
// cluster, and logs their output for the page. The lab's inventory stands in for the page's.
func theManualsWalk(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(theLab.Root, "cmd", "docs", "production.md"))
	if err != nil {
		t.Fatal(err)
	}
	bucket := s3server.NewAt(t, theLab.Gateway, "backups")
	plain := writeInventory(t, nil, nil)
	awaitFaultless(t, plain, time.Minute)
	t.Chdir(t.TempDir())
	t.Setenv("KUBECONFIG", "kubeconfig")
	t.Cleanup(func() { ha(t, "backup", "schedule", "--yes", plain).want(t, 0) }) // later parts have the default again
	ran := 0
	for _, block := range regexp.MustCompile("(?ms)^```(yaml|console)\n(.*?)^```$").FindAllStringSubmatch(string(page), -1) {
		switch language, text := block[1], block[2]; {
		case language == "console":
			ran += runShownCommands(t, text)
		case strings.HasPrefix(text, "apiVersion:"):
			copyForTheWalk(t, plain, "inventory.yaml")
		default:
			copyForTheWalk(t, withShownBackups(t, text, bucket), "inventory.yaml")
		}
	}
	if ran < 12 {
		t.Errorf("only %d commands were found", ran)
	}
	t.Run("the masters have sent a backup", awaitCronBackup)
}

// runShownCommands runs a block's lines that start with a prompt, each as a subtest, and counts them.
func runShownCommands(t *testing.T, block string) int {
	shown := regexp.MustCompile(`(?m)^\$ ha-install (.*)$`).FindAllStringSubmatch(block, -1)
	for _, line := range shown {
		args := strings.Fields(line[1])
		if args[0] == "drill" { // the reader types it
			args = append(args, "--confirm", clusterName)
		}
		passed := t.Run(line[1], func(t *testing.T) {
			r := ha(t, args...)
			r.want(t, 0)
			t.Logf("\n%s\n%s%s", line[0], r.stderr, r.stdout)
		})
		if !passed {
			t.FailNow()
		}
	}
	return len(shown)
}

// withShownBackups writes the lab's inventory with the page's spec.backup, and the file that the
// reader makes for it. Only the S3 server differs from the page.
func withShownBackups(t *testing.T, block string, bucket *s3server.Server) string {
	copyForTheWalk(t, bucket.CredentialsFile, "s3-credentials")
	block = strings.ReplaceAll(block, "endpoint: https://s3.example.com", "endpoint: "+bucket.Endpoint+"\n        caFile: "+bucket.CAFile)
	var shown document
	if err := yaml.Unmarshal([]byte(block), &shown); err != nil {
		t.Fatal(err)
	}
	return writeInventory(t, nil, func(d document) { d.spec()["backup"] = shown.spec()["backup"] })
}

// awaitCronBackup waits for the backup that a new schedule takes at once, and for its copy.
func awaitCronBackup(t *testing.T) {
	for deadline := time.Now().Add(3 * time.Minute); ; time.Sleep(5 * time.Second) {
		st, r := statusOf(t, "inventory.yaml")
		if b := st.ScheduledBackups; b != nil && len(b.Newest.Copies) == 1 && b.Newest.Copies[0].Error == "" {
			if !regexp.MustCompile(`"period": ?"[0-9-]+T02:00:00Z"`).MatchString(r.stdout) || b.EverySeconds != (24*time.Hour).Seconds() {
				t.Errorf("the backup is not that of a night at two:\n%s", r.stdout)
			}
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("no scheduled backup has reached S3: %+v", st.ScheduledBackups)
		}
	}
}

func copyForTheWalk(t *testing.T, from, to string) {
	t.Helper()
	data, err := os.ReadFile(from)
	if err == nil {
		err = os.WriteFile(to, data, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// theManualsPipeline runs both jobs of the example on the installed cluster. A change of the
// inventory between them must stop the second.
func theManualsPipeline(t *testing.T) {
	plain := writeInventory(t, nil, nil)
	changed := writeInventory(t, nil, func(d document) { d.spec()["firewall"] = "manage" })
	awaitFaultless(t, plain, time.Minute)
	t.Chdir(t.TempDir())
	if err := os.Symlink(binary, "ha-install"); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", os.Getenv("PWD")+string(os.PathListSeparator)+os.Getenv("PATH"))
	for _, step := range []struct {
		inventory, job string
		want           int
	}{{plain, "review", 0}, {changed, "deploy", 9}, {plain, "deploy", 0}} {
		copyForTheWalk(t, step.inventory, "inventory.yaml")
		job := exec.CommandContext(t.Context(), filepath.Join(theLab.Root, "cmd", "docs", "automation", "pipeline.sh"), step.job)
		if out, err := job.CombinedOutput(); job.ProcessState.ExitCode() != step.want {
			t.Fatalf("%s: %v, want exit code %d\n%s", step.job, err, step.want, out)
		}
	}
	events, err := os.ReadFile("events.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	if n := (result{stdout: string(events)}).changed(t); n != 0 {
		t.Errorf("the plan of a finished cluster changed %d steps", n)
	}
}
