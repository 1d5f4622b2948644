package verb

import (
	"fmt"
	"html"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/templates/fields"
	"github.com/ha-install/ha-install/test/helper/golden"
)

func readPage(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// codeBlocks returns the content of a page's fenced blocks in one language.
func codeBlocks(page, language string) (blocks []string) {
	for _, match := range regexp.MustCompile("(?ms)^```"+language+"\n(.*?)^```$").FindAllStringSubmatch(page, -1) {
		blocks = append(blocks, match[1])
	}
	return blocks
}

// TestInventoriesInTheManualAreValid validates each whole inventory, and merges each block that
// starts with "spec:" over the README's inventory.
func TestInventoriesInTheManualAreValid(t *testing.T) {
	const recipient = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
	parse := func(where, block string) (doc map[string]any) {
		if err := yaml.UnmarshalStrict([]byte(strings.NewReplacer("age1...", recipient, "hosts.ini", "testdata/hosts.ini").Replace(block)), &doc); err != nil {
			t.Fatalf("%s: %v\n%s", where, err, block)
		}
		return doc
	}
	base, tried := codeBlocks(readPage(t, "../../README.md"), "yaml")[0], 0
	for _, file := range manualPages(t) {
		for _, block := range codeBlocks(readPage(t, file), "yaml") {
			doc := parse(file, block)
			switch version, _ := doc["apiVersion"].(string); {
			case version == "" && doc["spec"] != nil:
				doc = fields.Merge(parse("README.md", base), doc)
			case version == "":
				t.Errorf("%s: cannot check a block that has neither apiVersion nor spec:\n%s", file, block)
				continue
			case !strings.HasPrefix(version, "ha-install.io/"): // an object of Kubernetes
				continue
			}
			text, err := yaml.Marshal(doc)
			if err != nil {
				t.Fatal(err)
			}
			tried++
			if code, _, errOut := run(t, string(text), "validate", "-"); code != 0 {
				t.Errorf("%s: %s\n%s", file, errOut, block)
			}
		}
	}
	if tried < 10 {
		t.Errorf("only %d inventories were found", tried)
	}
}

// The package inventory parses all examples. This adds the checks of kubeadm and the API server.
func TestTheProductionExampleIsValid(t *testing.T) {
	code, out, errOut := run(t, "", "validate", "../../inventory/examples/production.yaml")
	if code != 0 || !strings.Contains(out, "3 masters, 5 workers, 3 balancers on the masters") || strings.Contains(errOut, "recipients") {
		t.Errorf("exit code %d: %s%s", code, out, errOut)
	}
}

func TestFieldsInTheManualExist(t *testing.T) {
	root, named, tried := allFields(t), regexp.MustCompile("`(spec\\.[A-Za-z0-9.]*[A-Za-z0-9])"), 0
	for _, file := range manualPages(t) {
		for _, match := range named.FindAllStringSubmatch(readPage(t, file), -1) {
			tried++
			f, unknown := root.find(strings.Split(match[1], "."))
			if (len(unknown) > 0 && f.Type != "map" || !strings.HasPrefix(match[1], f.Path)) && match[1] != "spec.cni" { // an alias
				t.Errorf("%s: the inventory has no field %s", file, match[1])
			}
		}
	}
	if tried < 50 {
		t.Errorf("only %d fields were found", tried)
	}
}

func TestExcerptsInTheManualAreCurrent(t *testing.T) {
	excerpt, tried := regexp.MustCompile("(?ms)^<!-- from (\\S+) -->\n```\\w*\n(.*?)^```$"), 0
	for _, file := range manualPages(t) {
		for _, match := range excerpt.FindAllStringSubmatch(readPage(t, file), -1) {
			if tried++; !strings.Contains(readPage(t, "../../"+match[1]), match[2]) {
				t.Errorf("%s: %s does not have this:\n%s", file, match[1], match[2])
			}
		}
	}
	if tried < 3 {
		t.Errorf("only %d excerpts were found", tried)
	}
}

func TestTheManualSaysHowEachVerbIsConfirmed(t *testing.T) {
	rows := strings.Split(readPage(t, "../docs/automation.md"), "\n")
	has := func(c *cobra.Command, flag string) bool { return c.Flags().Lookup(flag) != nil }
	for name, c := range verbs(newRoot()) {
		for _, flag := range []string{"yes", "confirm"} {
			listed := slices.ContainsFunc(rows, func(row string) bool {
				return strings.HasPrefix(row, "| `") && strings.Contains(row, "`"+name+"`") && strings.Contains(row, "`--"+flag)
			})
			if listed != has(c, flag) {
				t.Errorf("%s has --%s: %t; docs/automation.md says so: %t", name, flag, has(c, flag), listed)
			}
		}
	}
}

// TestThePipelineActsOnExitCodes gives the script a program that fails at one verb. The lab's
// suite runs it with the real one.
func TestThePipelineActsOnExitCodes(t *testing.T) {
	script, err := filepath.Abs("../docs/automation/pipeline.sh")
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		job, verb string
		exit      int
		ran       string
		want      int
	}{
		{"review", "plan", 0, "validate plan", 0},
		{"review", "plan", 2, "validate plan", 0},
		{"review", "plan", 5, "validate plan", 5},
		{"review", "validate", 3, "validate", 3},
		{"deploy", "status", 0, "backup apply status", 0},
		{"deploy", "backup", 18, "backup", 18},
		{"deploy", "apply", 9, "backup apply", 9},
		{"deploy", "status", 10, "backup apply status", 10},
		{"other", "", 0, "", 64},
	} {
		dir := t.TempDir()
		program := fmt.Sprintf("#!/bin/sh\necho \"$1\" >>ran\n[ \"$1\" != '%s' ] || exit %d\n", row.verb, row.exit)
		if err := os.WriteFile(filepath.Join(dir, "ha-install"), []byte(program), 0o755); err != nil {
			t.Fatal(err)
		}
		job := exec.CommandContext(t.Context(), script, row.job)
		job.Dir, job.Env = dir, []string{"PATH=" + dir}
		err := job.Run()
		ran, _ := os.ReadFile(filepath.Join(dir, "ran")) // missing if nothing ran
		if got := strings.Join(strings.Fields(string(ran)), " "); got != row.ran || job.ProcessState.ExitCode() != row.want {
			t.Errorf("%+v: ran %q, and ended with %v", row, got, err)
		}
	}
}

// TestReferencePictureIsCurrent draws the README's picture from the lab's output that the walk shows.
func TestReferencePictureIsCurrent(t *testing.T) {
	blocks := codeBlocks(readPage(t, "../docs/production.md"), "console")
	i := slices.IndexFunc(blocks, func(block string) bool { return strings.HasPrefix(block, "$ ha-install status") })
	if i < 0 {
		t.Fatal("docs/production.md does not show status")
	}
	const columnWidth, lineHeight, margin = 8, 17, 16 // pixels
	good := regexp.MustCompile(`^PASS`)
	lines, columns, text := strings.Split(strings.TrimSpace(blocks[i]), "\n"), 0, ""
	for n, line := range lines {
		columns = max(columns, len(line))
		if line != "" {
			text += fmt.Sprintf("<text x=\"%d\" y=\"%d\">%s</text>\n", margin, margin+(n+1)*lineHeight-4,
				good.ReplaceAllString(html.EscapeString(line), `<tspan fill="#3fb950">PASS</tspan>`))
		}
	}
	golden.Check(t, "../../docs/status.svg", fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" xml:space="preserve" style="white-space:pre" font-family="Menlo,Consolas,'DejaVu Sans Mono',monospace" font-size="13" fill="#e6edf3">
%s<rect width="100%%" height="100%%" rx="8" fill="#0d1117"/>
%s</svg>
`, columns*columnWidth+2*margin, len(lines)*lineHeight+2*margin, generatedNote, text))
}

// TestCommandsBesideTheManualAreComplete covers the files that TestCommandsInTheManualAreComplete does not read.
func TestCommandsBesideTheManualAreComplete(t *testing.T) {
	tried := 0
	for _, file := range manualPages(t) {
		if filepath.Ext(file) == ".sh" || strings.Contains(file, ".github") {
			tried += tryCommands(t, file, readPage(t, file))
		}
	}
	if tried < 7 {
		t.Errorf("only %d commands were found", tried)
	}
}
