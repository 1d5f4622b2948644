package advice

import (
	"regexp"
	"strings"
)

// withoutPath matches a command of ours up to the word INVENTORY, and the character after it. It passes over
// quoted arguments, so that it leaves a path alone that has this word in it.
var withoutPath = regexp.MustCompile(`(ha-install(?: (?:[^\s'"\\]+|'[^'\n]*'))*?) ` + Inventory + `($|[^\w/.-]|\.(?:$|[\s"\\]))`)

// Fill gives the commands in a text the inventory's path, as a shell reads it. escape may adapt that to the text's format.
func Fill(text, inventory string, escape func(string) string) string {
	if !strings.Contains(text, Inventory) {
		return text
	}
	path := quote(Path(inventory))
	if escape != nil {
		path = escape(path)
	}
	return withoutPath.ReplaceAllString(text, "${1} "+strings.ReplaceAll(path, "$", "$$")+"${2}")
}
