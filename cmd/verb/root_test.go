package verb

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/test/helper/golden"
)

func TestWrongCommandLines(t *testing.T) {
	good := writeInventory(t, nil)
	rows := []struct {
		name string
		args []string
		want string
	}{
		{"an unknown verb", []string{"frobnicate"}, `unknown command "frobnicate"`},
		{"an unknown verb of bundle", []string{"bundle", "frobnicate"}, "frobnicate"},
		{"help for an unknown verb", []string{"help", "frobnicate"}, `unknown command "frobnicate"`},
		{"help for an unknown verb of etcd", []string{"help", "etcd", "frobnicate"}, `unknown command "frobnicate" for "ha-install etcd"`},
		{"help for a topic and something", []string{"help", "exit-codes", "x"}, `unknown command "x"`},
		{"completion for an unknown shell", []string{"completion", "tcsh"}, `unknown command "tcsh"`},
		{"completion for a shell and something", []string{"completion", "bash", "x"}, `unknown command "x"`},
		{"version of hosts", []string{"version", good}, "ha-install versions INVENTORY"},
		{"a drill of no scenario", []string{"drill", "--scenario", "", good}, "--scenario is empty; choose from apiserver"},
		{"an unknown flag", []string{"apply", "--force", good}, "unknown flag: --force"},
		{"an unknown flag of the root", []string{"--frob"}, "unknown flag: --frob"},
		{"no inventory", []string{"apply"}, "ha-install apply takes one inventory file, got 0 arguments"},
		{"two inventories", []string{"status", good, good}, "got 2 arguments"},
		{"an unknown format", []string{"status", "-o", "yaml", good}, "-o yaml: want text or json"},
		{"a flag without its value", []string{"status", good, "-o"}, "flag needs an argument"},
		{"init to two files", []string{"init", "a", "b"}, "accepts at most 1 arg"},
		{"an argument to schema", []string{"schema", "x"}, "schema"},
		{"no bundle", []string{"bundle", "inspect"}, "accepts 1 arg"},
		{"two bundles", []string{"bundle", "verify", "a", "b"}, "accepts 1 arg"},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			code, out, errOut := run(t, "", row.args...)
			if code != exitcode.Usage || !strings.Contains(errOut, row.want) || out != "" {
				t.Errorf("exit code %d, wanted %d\nout: %s\nerr: %s\nwanted %q", code, exitcode.Usage, out, errOut, row.want)
			}
			if !strings.HasPrefix(errOut, "ha-install: ") {
				t.Errorf("error output: %s", errOut)
			}
		})
	}
}

func TestHelp(t *testing.T) {
	code, out, errOut := run(t, "", "--help")
	if code != 0 || errOut != "" {
		t.Errorf("exit code %d, err %q", code, errOut)
	}
	golden.Check(t, "help.txt", []byte(out))
	if code, bare, _ := run(t, ""); code != 0 || bare != out {
		t.Errorf("without a verb: exit code %d, another text than --help", code)
	}
	if code, out, errOut := run(t, "", "help", "help", "apply"); code != 0 || !strings.Contains(out, "Usage:") { // help takes any arguments
		t.Errorf("help help apply: exit code %d, err %q", code, errOut)
	}
}

func TestExitCodesAreAHelpTopic(t *testing.T) {
	for _, args := range [][]string{{"help", "exit-codes"}, {"exit-codes"}, {"exit-codes", "--help"}} {
		if code, out, errOut := run(t, "", args...); code != 0 || errOut != "" || strings.TrimSpace(out) != exitcode.Help {
			t.Errorf("%v: exit code %d, err %q, out %q", args, code, errOut, out)
		}
	}
	if !strings.Contains(Commands().Long, exitcode.Help) {
		t.Error("the man page lacks the exit codes")
	}
}

func TestEveryVerbHasHelp(t *testing.T) {
	var walk func(c *cobra.Command, path []string)
	walk = func(c *cobra.Command, path []string) {
		code, out, errOut := run(t, "", append(path, "--help")...)
		if code != 0 || errOut != "" || !strings.Contains(out, "Usage:") {
			t.Errorf("%v --help: exit code %d, err %q, out %q", path, code, errOut, out)
		}
		if c.Short == "" || strings.HasSuffix(c.Short, ".") {
			t.Errorf("%v: its summary is %q; want a phrase without a full stop", path, c.Short)
		}
		for _, sub := range c.Commands() {
			walk(sub, append(append([]string{}, path...), sub.Name()))
		}
	}
	walk(newRoot(), nil)
}

func TestCompletion(t *testing.T) {
	for _, shell := range []string{"bash", "zsh", "fish"} {
		if code, out, errOut := run(t, "", "completion", shell); code != 0 || !strings.Contains(out, "ha-install") {
			t.Errorf("%s: exit code %d, err %q", shell, code, errOut)
		}
	}
	if _, out, _ := run(t, "", "__complete", "status", "--output", ""); !strings.Contains(out, "text") || !strings.Contains(out, "json") {
		t.Errorf("-o completes to %q", out)
	}
	if _, out, _ := run(t, "", "__complete", "apply", ""); !strings.Contains(out, "yaml") {
		t.Errorf("the inventory completes to %q", out)
	}
}

func TestValidate(t *testing.T) {
	rows := []struct {
		name   string
		change func(string) string
		code   int
		out    string
		err    string
	}{
		{"a good inventory", nil, 0, "inventory.yaml is valid: cluster prod, Kubernetes v1.36.3, 3 masters, 0 workers, 2 balancers\n", ""},
		{"a misspelt field", func(s string) string { return strings.Replace(s, "endpoint:", "endpiont:", 1) }, 3, "", "inventory.yaml:6:3: spec.endpiont: unknown field"},
		{"two masters are a warning", func(s string) string { return s[:strings.LastIndex(strings.TrimSpace(s), "\n")+1] }, 0, "2 masters", "warning: "},
		{"what kubeadm would refuse", func(s string) string {
			return s + "  kubeadm: {clusterConfiguration: {apiServer: {certSANs: [\"not a name!\"]}}}\n"
		}, 3, "", "spec.kubeadm.clusterConfiguration.apiServer.certSANs: kubeadm refuses it: Invalid value: \"not a name!\""},
		{"a manifest that is not there", func(s string) string {
			return s + "  network: {cni: {plugin: manifests, manifests: [calico.yaml]}}\n"
		}, 3, "", "calico.yaml"},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			code, out, errOut := run(t, "", "validate", writeInventory(t, row.change))
			if code != row.code || !strings.Contains(out, row.out) || !strings.Contains(errOut, row.err) || row.err == "" && errOut != "" {
				t.Errorf("exit code %d, wanted %d\nout: %s\nerr: %s", code, row.code, out, errOut)
			}
		})
	}
}

// One run must report all errors.
func TestEveryKindOfFaultIsReportedAtOnce(t *testing.T) {
	file := writeInventory(t, func(s string) string {
		return strings.Replace(s, "v1.36.3", "v1.36.x", 1) + `  loadBalancer: {vip: "2001:db8::10"}
  kubeadm:
    kubeletConfiguration: {maxPodz: 3}
    clusterConfiguration: {apiServer: {extraArgs: {audit-log-maxage: "3"}}, dnz: {}}
`
	})
	for _, verb := range []string{"validate", "preflight"} {
		code, _, errOut := run(t, "", verb, file)
		for _, want := range []string{
			`spec.kubernetes.version: "v1.36.x" is not a release`, "spec.loadBalancer.vip: 2001:db8::10 is not the address that clients use", `unknown field "maxPodz"`, `unknown field "dnz"`,
			"spec.kubeadm.clusterConfiguration.apiServer.extraArgs: apiServer.extraArgs is an object, want a list of {name, value}",
		} {
			if code != exitcode.Invalid || !strings.Contains(errOut, want) {
				t.Errorf("%s: exit code %d, no %q in\n%s", verb, code, want, errOut)
			}
		}
	}
}

func TestRemoveRefusesAnUnknownHost(t *testing.T) {
	file := writeInventory(t, nil)
	if code, _, errOut := run(t, "", "remove", file, "cp-9"); code != exitcode.Invalid || !strings.Contains(errOut, "the inventory has no host cp-9") {
		t.Errorf("exit code %d, %s", code, errOut)
	}
	if code, _, errOut := run(t, "", "remove", "cp-9", file); code != exitcode.Invalid || !strings.Contains(errOut, "want an inventory here: ha-install remove INVENTORY") {
		t.Errorf("the other way round: exit code %d, %s", code, errOut)
	}
}

func TestValidateFileThatIsNotThere(t *testing.T) {
	code, _, errOut := run(t, "", "validate", "nowhere.yaml")
	if code != exitcode.Invalid || !strings.Contains(errOut, "`ha-install init nowhere.yaml` writes one to start from") {
		t.Errorf("exit code %d, %s", code, errOut)
	}
	code, out, _ := run(t, "", "validate", "-o", "json", "nowhere.yaml")
	var said cli.Validation
	if err := json.Unmarshal([]byte(out), &said); err != nil || code != exitcode.Invalid || said.Valid || !strings.Contains(said.Error, "nowhere.yaml") {
		t.Errorf("as JSON: exit code %d, %v, %s", code, err, out)
	}
}

func TestValidateStandardInput(t *testing.T) {
	text, err := os.ReadFile(writeInventory(t, nil))
	if err != nil {
		t.Fatal(err)
	}
	if code, out, errOut := run(t, string(text), "validate", "-"); code != 0 || !strings.HasPrefix(out, "- is valid: cluster prod") {
		t.Errorf("exit code %d, %s%s", code, out, errOut)
	}
}

func TestInitWritesWhatValidates(t *testing.T) {
	file := filepath.Join(t.TempDir(), "inventory.yaml")
	if code, out, errOut := run(t, "", "init", file); code != 0 || errOut != "" {
		t.Fatalf("exit code %d, %s%s", code, out, errOut)
	}
	if code, _, errOut := run(t, "", "validate", file); code != 0 {
		t.Errorf("what init wrote does not validate: %s", errOut)
	}
	before, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if code, _, errOut := run(t, "", "init", file); code == 0 || !strings.Contains(errOut, "file exists") {
		t.Errorf("a second time: exit code %d, %s", code, errOut)
	}
	if after, err := os.ReadFile(file); err != nil || string(after) != string(before) {
		t.Errorf("the file was changed (%v)", err)
	}
	t.Chdir(filepath.Dir(file))
	if code, out, _ := run(t, "", "init"); code != 0 || out != string(before) {
		t.Errorf("without a file: exit code %d, %d bytes", code, len(out))
	}
}

func TestSchemaIsJSON(t *testing.T) {
	code, out, _ := run(t, "", "schema")
	var schema map[string]any
	if err := json.Unmarshal([]byte(out), &schema); code != 0 || err != nil || schema["$schema"] == nil {
		t.Errorf("exit code %d, %v, $schema %v", code, err, schema["$schema"])
	}
}
