package verb

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/inventory"
)

// TestRemoveAsksForTheHostsName: remove connects to no host before the name is confirmed.
func TestRemoveAsksForTheHostsName(t *testing.T) {
	file := writeInventory(t, nil)
	rows := []struct {
		name string
		in   string
		args []string
		want string
	}{
		{"no host", "", []string{"remove", file}, "accepts 2 arg(s), received 1"},
		{"nothing typed", "", []string{"remove", file, "cp-3"}, "--confirm cp-3"},
		{"the cluster's name typed", "prod\n", []string{"remove", file, "cp-3"}, `"prod" is not the name of the host, "cp-3"`},
		{"another host's name given", "", []string{"remove", "--confirm", "cp-2", file, "cp-3"}, `"cp-2" is not the name of the host`},
		{"no time to drain", "", []string{"remove", "--confirm", "cp-3", "--drain-timeout", "0s", file, "cp-3"}, "--drain-timeout 0s"},
		{"two running hosts", "", []string{"remove", file, "cp-2", "cp-3"}, "one at a time; only --dead accepts several hosts"},
		{"two that are dead, one typed", "cp-2\n", []string{"remove", "--dead", file, "cp-2", "cp-3"}, `"cp-2" are not the names of the hosts, "cp-2,cp-3"`},
		{"two that are dead, nothing typed", "", []string{"remove", "--dead", file, "cp-2", "cp-3"}, "--confirm cp-2,cp-3"},
		{"--force with --dead", "", []string{"remove", "--dead", "--force", file, "cp-3"}, "none of the others can be"},
		{"--confirm with --plan", "", []string{"remove", "--confirm", "cp-3", "--plan", file, "cp-3"}, "none of the others can be"},
	}
	for _, row := range rows {
		code, _, errOut := run(t, row.in, row.args...)
		if code != exitcode.Usage || !strings.Contains(errOut, row.want) {
			t.Errorf("%s: exit code %d, %s", row.name, code, errOut)
		}
	}
	if code, _, errOut := run(t, "cp-3\n", "remove", file, "cp-3"); code != exitcode.Unreachable {
		t.Errorf("the right name: exit code %d, %s", code, errOut)
	}
	for _, typed := range []string{"cp-3 cp-2\n", "cp-2, cp-3\n"} {
		code, _, errOut := run(t, typed, "remove", "--dead", file, "cp-2", "cp-3")
		for _, want := range []string{
			"removes cp-2, which is off and stays off, and cp-3, which is off and stays off, from the cluster. Type the hosts' names (cp-2,cp-3) to continue: ",
			"name all dead hosts at once, cp-2 cp-3 cp-1: ",
		} {
			if code != exitcode.Unreachable || !strings.Contains(errOut, want) {
				t.Errorf("the right names: exit code %d, want %q in %s", code, want, errOut)
			}
		}
	}
}

func TestReplaceChecksItsHosts(t *testing.T) {
	file := writeInventory(t, nil)
	rows := []struct {
		name string
		args []string
		code int
		want string
	}{
		{"by itself", []string{"--with", "cp-3", file, "cp-3"}, exitcode.Usage, "leave it out"},
		{"a host that the inventory does not have", []string{"--with", "cp-4", "--confirm", "cp-3", file, "cp-3"}, exitcode.Invalid, "add its lines with role control-plane"},
		{"a balancer that is lost", []string{"--confirm", "lb-1", file, "lb-1"}, exitcode.Invalid, "no master lb-1"},
		{"another name", []string{"--confirm", "cp-2", file, "cp-3"}, exitcode.Usage, `"cp-2" is not the name of the host`},
		{"no replacement", []string{"--confirm", "cp-3", file, "cp-3"}, exitcode.Invalid, "--with NEWHOST"},
		{"no replacement, with --plan", []string{"--plan", file, "cp-3"}, exitcode.Invalid, "--with NEWHOST"},
	}
	for _, row := range rows {
		if code, _, errOut := run(t, "", append([]string{"replace"}, row.args...)...); code != row.code || !strings.Contains(errOut, row.want) {
			t.Errorf("%s: exit code %d, %s", row.name, code, errOut)
		}
	}
}

func TestDescribeReplacement(t *testing.T) {
	rows := []struct{ lost, with, want string }{
		{"cp-2", "cp-2", "rejoins cp-2, which has lost its data"},
		{"cp-2", "cp-4", "replaces cp-2, which is off and stays off, with cp-4"},
		{"cp-4 cp-5", "cp-6 cp-7", "replaces cp-4, which is off and stays off, and cp-5, which is off and stays off, with cp-6 and cp-7"},
		{"cp-4 cp-5", "cp-4 cp-6", "rejoins cp-4, which has lost its data, and replaces cp-5, which is off and stays off, with cp-6"},
		{"cp-4 cp-5", "cp-4", "rejoins cp-4, which has lost its data, and removes cp-5, which is off and stays off, from the cluster"},
		{"cp-4", "", "removes cp-4, which is off and stays off, from the cluster"},
	}
	for _, row := range rows {
		if got := describeReplacement(strings.Fields(row.lost), strings.Fields(row.with)); got != row.want {
			t.Errorf("%s with %s: %s", row.lost, row.with, got)
		}
	}
}

func TestHostsAreCompleted(t *testing.T) {
	file := writeInventory(t, nil)
	_, out, _ := run(t, "", "__complete", "remove", file, "")
	if names := strings.Fields(out); !slices.Equal(names, []string{"lb-1", "lb-2", "cp-1", "cp-2", "cp-3", ":4"}) {
		t.Errorf("completed %q", names)
	}
	broken := filepath.Join(t.TempDir(), "broken.yaml")
	if err := os.WriteFile(broken, []byte("kind: ["), 0o644); err != nil {
		t.Fatal(err)
	}
	if names := cli.HostNames(broken, []inventory.Role{inventory.RoleWorker}); names != nil {
		t.Errorf("of a broken inventory: %q", names)
	}
}
