package cmd

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestTheIndexListsEveryPage(t *testing.T) {
	index := readPage(t, "docs/README.md")
	for _, file := range manualPages(t) {
		dir, name := filepath.Split(file)
		if dir == "docs/" && name != "README.md" && !strings.Contains(index, "]("+name) {
			t.Errorf("docs/README.md does not link to %s", name)
		}
	}
}

func TestHelpAndTheManualGroupTheVerbsAlike(t *testing.T) {
	root, index, table := newRoot(), readPage(t, "docs/README.md"), readPage(t, "docs/commands.md")
	for _, task := range root.Groups() {
		if !strings.Contains(index, "\n## "+task.ID+"\n") {
			t.Errorf("docs/README.md has no section %s", task.ID)
		}
	}
	for name := range verbs(root) {
		top, _, err := root.Find(strings.Fields(name)[:1])
		if err != nil {
			t.Fatal(err)
		}
		row := regexp.MustCompile(`(?m)^\| ` + top.GroupID + " \\|.*`" + name + "`")
		if name != "version" && !row.MatchString(table) {
			t.Errorf("--help has %s under the task %q, but docs/commands.md does not", name, top.GroupID)
		}
	}
}

func TestLimitsLinkToEveryPageThatHasSome(t *testing.T) {
	limits := readPage(t, "docs/limits.md")
	for _, file := range manualPages(t) {
		if name := filepath.Base(file); strings.Contains(readPage(t, file), "\n## Limits\n") && !strings.Contains(limits, "]("+name+"#limits)") {
			t.Errorf("docs/limits.md does not link to %s#limits", name)
		}
	}
}
