package arch

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
)

func TestEachPlaceIsReviewedForTheNewestMinor(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile("../../" + name)
		if err != nil {
			t.Error(err)
		}
		return string(text)
	}
	minor := fmt.Sprint("1.", inventory.NewestTestedMinor())
	_, table, _ := strings.Cut(read(".github/CONTRIBUTING.md"), "| Reviewed for |\n|---|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	for row := range strings.SplitSeq(table, "\n") {
		if !strings.HasSuffix(row, "| "+minor+" |") {
			t.Errorf(".github/CONTRIBUTING.md: not reviewed for %s: %q", minor, row)
		}
	}
	if !strings.Contains(read("go.mod"), "\tk8s.io/kubernetes v"+minor+".") {
		t.Errorf("go.mod lacks the kubeadm library of %s", minor)
	}
	read("templates/settings/catalog/" + minor + ".json")
}
