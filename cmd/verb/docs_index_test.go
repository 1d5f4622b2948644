package verb

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestTheIndexListsEveryPage(t *testing.T) {
	index := readPage(t, "../docs/README.md")
	for _, file := range manualPages(t) {
		dir, name := filepath.Split(file)
		if dir == "../docs/" && name != "README.md" && !strings.Contains(index, "]("+name) {
			t.Errorf("docs/README.md does not link to %s", name)
		}
	}
}

func TestHelpAndTheManualHaveTheSameTasks(t *testing.T) {
	index := readPage(t, "../docs/README.md")
	for _, task := range newRoot().Groups() {
		if !strings.Contains(index, "\n## "+task.ID+"\n") {
			t.Errorf("docs/README.md has no section %s", task.ID)
		}
	}
}

func TestLimitsLinkToEveryPageThatHasSome(t *testing.T) {
	limits := readPage(t, "../docs/limits.md")
	for _, file := range manualPages(t) {
		if name := filepath.Base(file); strings.Contains(readPage(t, file), "\n## Limits\n") && !strings.Contains(limits, "]("+name+"#limits)") {
			t.Errorf("docs/limits.md does not link to %s#limits", name)
		}
	}
}
