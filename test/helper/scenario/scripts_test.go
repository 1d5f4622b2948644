package scenario_test

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/golden"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// The simulator runs an imitation in place of each script, so no workflow test notices a change to
// a script's text. Before you run this with -update, make the imitation do what the script does now.
func TestImitationsWereReviewedForTheseScripts(t *testing.T) {
	var lines []string
	fakeclock.Run(t, func(t *testing.T) {
		for _, text := range scenario.NewWorld(t, scenario.LabeledCluster(t)).Scripts() {
			words := strings.Join(strings.Fields(text), " ")
			// Many scripts begin with the same functions, so their ends tell them apart.
			lines = append(lines, fmt.Sprintf("%-70s %.8x\n", words[max(0, len(words)-70):], sha256.Sum256([]byte(text))))
		}
		slices.Sort(lines)
		golden.Check(t, "scripts.golden", []byte(strings.Join(lines, "")))
	})
}
