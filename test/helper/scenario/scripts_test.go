package scenario_test

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/golden"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// The simulator runs an imitation in place of each script, so no workflow test notices a change to
// a script's text. Before you run this with -update, make the imitation do what the script does now.
func TestImitationsWereReviewedForTheseScripts(t *testing.T) {
	var lines []string
	fakeclock.Run(t, func(t *testing.T) {
		for _, name := range scenario.NewWorld(t, scenario.LabeledCluster(t)).Scripts() {
			lines = append(lines, fmt.Sprintf("%-40s %.8x\n", name, sha256.Sum256([]byte(shell.Text(name)))))
		}
		golden.Check(t, "scripts.golden", []byte(strings.Join(lines, "")))
	})
}
