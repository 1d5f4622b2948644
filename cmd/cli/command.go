package cli

import (
	"strings"

	"github.com/ha-install/ha-install/provision/base/shell"
)

// Path prints a file's path as an argument of an advised command.
func Path(file string) string {
	if len(file) > 1 && strings.HasPrefix(file, "-") { // it would be taken for a flag
		file = "./" + file
	}
	return shell.Quote([]string{file})
}
