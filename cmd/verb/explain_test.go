package verb

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/test/helper/golden"
)

func allFields(t *testing.T) *inventoryField {
	t.Helper()
	root, err := inventoryFields()
	if err != nil {
		t.Fatal(err)
	}
	return root
}

func TestEveryFieldIsDescribed(t *testing.T) {
	all := allFields(t).below()
	if len(all) < 150 {
		t.Errorf("only %d fields were found", len(all))
	}
	for _, f := range all {
		if !strings.HasSuffix(f.Description, ".") {
			t.Errorf("%s: its comment is %q; want whole sentences", f.Path, f.Description)
		}
		if f.Type == "" || f.Type == "list of s" {
			t.Errorf("%s has no type", f.Path)
		}
		if f.Required == (f.Default != "") {
			t.Errorf("%s: required is %t and the default is %q; the comment of an optional field ends with \"Default: ...\"", f.Path, f.Required, f.Default)
		}
		if f.Change == "" && len(f.fields) == 0 {
			t.Errorf("%s: say in inventory/schema_changes_test.go whether it can change on a running cluster", f.Path)
		}
	}
}

func TestWhatApplyRefusesToChangeIsDescribedSo(t *testing.T) {
	differ, err := node.DifferentSettings([]byte("{}"), []byte("{controlPlaneEndpoint: a, networking: {podSubnet: a, serviceSubnet: a, dnsDomain: a}}"), node.ImmutableFields)
	if err != nil || len(differ) != len(node.ImmutableFields) {
		t.Fatalf("the documents differ only in %q: %v", differ, err)
	}
	for _, line := range differ {
		path, _, _ := strings.Cut(line, ":")
		if f, err := lookUpField(allFields(t), path); err != nil || !strings.Contains(f.Change, "apply refuses another value") {
			t.Errorf("%s: %+v, %v", path, f, err)
		}
	}
}

func TestExplain(t *testing.T) {
	var all string
	for _, args := range [][]string{nil, {"spec.backup"}, {"spec.hosts[2].Role"}, {"--recursive", "spec.loadBalancer"}} {
		args = append([]string{"explain"}, args...)
		code, out, errOut := run(t, "", args...)
		if code != 0 || errOut != "" {
			t.Errorf("%q: exit code %d, err %q", args, code, errOut)
		}
		all += "$ " + strings.Join(args, " ") + "\n" + out + "\n"
	}
	golden.Check(t, "explain.txt", []byte(all))
}

func TestExplainAsJSON(t *testing.T) {
	_, out, _ := run(t, "", "explain", "-o", "json", "spec.endpoint")
	var e explanation
	if err := json.Unmarshal([]byte(out), &e); err != nil {
		t.Fatal(err)
	}
	if e.Schema != 1 || e.Path != "spec.endpoint" || e.Required || !strings.Contains(e.Description, "unless loadBalancer.mode is local") || len(e.Fields) != 2 {
		t.Fatal(out)
	}
	if port := e.Fields[1]; port.Path != "spec.endpoint.port" || port.Type != "integer" || !strings.HasPrefix(port.Default, "6443") || port.Change != e.Change {
		t.Errorf("%+v", port)
	}
}

func TestExplainHelpsWithAWrongPath(t *testing.T) {
	for path, want := range map[string]string{
		"spec.bakcup.keep":     "spec has no field \"bakcup\"; did you mean spec.backup.keep?\n  run: ha-install explain spec.backup.keep\n",
		"ssh.user":             "the inventory has no field \"ssh\"; did you mean spec.ssh.user?",
		"spec.cni":             "did you mean spec.network.cni?",
		"spec.endpoint.colour": "spec.endpoint has no field \"colour\"; it has host, port\n  run: ha-install explain spec.endpoint\n",
		"spec.backup.keep.a":   "spec.backup.keep has no fields: its type is integer",
		"spec.containerd.root": "spec.containerd is a map",
		"inventory.yaml":       "it has apiVersion, kind, metadata, spec\n  run: ha-install explain\n",
	} {
		if code, out, errOut := run(t, "", "explain", path); code != exitcode.Usage || out != "" || !strings.Contains(errOut, want) {
			t.Errorf("%s: exit code %d, err %q, want %q", path, code, errOut, want)
		}
	}
}

func TestExplainCompletesPaths(t *testing.T) {
	for typed, want := range map[string][]string{
		"":               {"apiVersion", "kind", "metadata", "spec"},
		"spec.ba":        {"spec.backup"},
		"spec.endpoint.": {"spec.endpoint.host", "spec.endpoint.port"},
		"spec.x":         nil,
	} {
		_, out, _ := run(t, "", "__complete", "explain", typed)
		paths, _, _ := strings.Cut(out, ":")
		if got := strings.Fields(paths); !slices.Equal(got, want) {
			t.Errorf("%q completes to %q, want %q", typed, got, want)
		}
	}
}
