package host

import (
	"regexp"
	"strings"

	"github.com/ha-install/ha-install/provision/base/shell"
)

// sums matches checksums. Brief hides them: they are long, and may be those of secrets.
var sums = regexp.MustCompile(`\b[0-9a-f]{64}\b`)

// briefWidth is how many bytes of a command Brief shows.
const briefWidth = 300

// Brief formats a command on one line, for errors and logs. It shortens a script to its
// name and arguments, or to its first line.
func Brief(argv []string) string {
	if len(argv) > 2 && argv[0] == "sh" && argv[1] == "-c" && strings.Contains(argv[2], "\n") {
		if len(argv) > 3 {
			argv = append([]string{"script:"}, argv[3:]...)
		} else {
			first, _, _ := strings.Cut(argv[2], "\n")
			argv = []string{"script:", first, "..."}
		}
	}
	line := sums.ReplaceAllString(strings.ReplaceAll(shell.Quote(argv), "\n", " "), "<sha256>")
	if len(line) > briefWidth {
		line = strings.ToValidUTF8(line[:briefWidth], "") + "..."
	}
	return line
}
