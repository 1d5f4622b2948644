package verb

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/inventory/usertext"
)

// withSpecLine writes an inventory with one more line in spec. Beside it lies the file "huge".
func withSpecLine(t *testing.T, line string) (inventory, huge string) {
	t.Helper()
	inventory = writeInventory(t, func(s string) string {
		s = strings.Replace(s, "  hosts:\n", "  "+line+"\n  hosts:\n", 1)
		if field, _, _ := strings.Cut(line, ":"); field == "ssh" || field == "software" { // the line replaces the usual one
			before, rest, _ := strings.Cut(s, "  "+field+":")
			_, after, _ := strings.Cut(rest, "\n")
			s = before + after
		}
		return s
	})
	huge = filepath.Join(filepath.Dir(inventory), "huge")
	if err := os.WriteFile(huge, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(huge, 200<<20); err != nil {
		t.Fatal(err)
	}
	return inventory, huge
}

func TestFilesOfTheInventoryHaveLimits(t *testing.T) {
	for line, want := range map[string]string{
		"ssh: {identityFiles: [huge]}":                  "4 MiB",
		"ssh: {knownHosts: [huge]}":                     "32 MiB",
		"ssh: {sudoPasswordFile: huge}":                 "4 MiB",
		"software: {trust: huge}":                       "4 MiB",
		"software: {bundle: /dev/zero}":                 "want a regular file",
		"registries: [{name: a.example, caFile: huge}]": "4 MiB",
		"proxy: {http: a.example, credentialsFile: .}":  "is a directory",
	} {
		file, _ := withSpecLine(t, line)
		if code, _, errOut := run(t, "", "validate", file); code != exitcode.Invalid || !strings.Contains(errOut, want) || !strings.Contains(errOut, "inventory.yaml:") {
			t.Errorf("%s: exit code %d, want %q in: %s", line, code, want, errOut)
		}
	}
}

func TestFilesOfTheCommandLineHaveLimits(t *testing.T) {
	file, huge := withSpecLine(t, "")
	for _, row := range []struct {
		args     []string
		in, want string
	}{
		{[]string{"validate", huge}, "", "an inventory is 1 MiB"},
		{[]string{"status", huge}, "", "an inventory is 1 MiB"},
		{[]string{"validate", "-"}, strings.Repeat("#\n", 1<<20), "standard input is too large"},
		{[]string{"apply", "--plan", huge, file}, "", "a saved plan is 64 MiB"},
		{[]string{"backup", "create", "--passphrase-file", huge, file}, "", "4 MiB"},
		{[]string{"backup", "create", "--recipients-file", huge, file}, "", "4 MiB"},
	} {
		if code, _, errOut := run(t, row.in, row.args...); code == 0 || !strings.Contains(errOut, row.want) {
			t.Errorf("%v: exit code %d, want %q in: %s", row.args, code, row.want, errOut)
		}
	}
}

func TestAnIgnoredSettingLocksOutNoRepair(t *testing.T) {
	const issue = `spec.containerd.plugins["io.containerd.grpc.v1.cri"].sandbox_image: containerd ignores this key`
	file, _ := withSpecLine(t, "containerd: {plugins: {io.containerd.grpc.v1.cri: {sandbox_image: a}}}")
	for verb, refuses := range map[string]bool{"validate": true, "plan": true, "apply": true, "upgrade": true, "status": false, "recover": false} {
		code, _, errOut := run(t, "", verb, file)
		if (code == exitcode.Invalid) != refuses || !strings.Contains(errOut, issue) || strings.Contains(errOut, "warning: "+issue) == refuses {
			t.Errorf("%s: exit code %d: %s", verb, code, errOut)
		}
	}
}

func TestTheManualStatesTheLimits(t *testing.T) {
	page, err := os.ReadFile("../docs/inventory.md")
	if err != nil {
		t.Fatal(err)
	}
	for row, limit := range map[string]usertext.Limit{
		"the inventory": usertext.InventoryLimit, "keys, certificates": usertext.KeyLimit, "a chart's": usertext.ValuesLimit,
		"a manifest": usertext.ManifestLimit, "`known_hosts`": usertext.ConfigLimit, "a saved plan": usertext.PlanLimit,
	} {
		if want := fmt.Sprintf(`(?m)^\| %s.*\| %d MiB \|$`, row, limit.Bytes()>>20); !regexp.MustCompile(want).Match(page) {
			t.Errorf("no row matches %s", want)
		}
	}
}
