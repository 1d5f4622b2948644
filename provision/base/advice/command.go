// Package advice holds what ha-install tells an operator to run. A command keeps its arguments apart
// from its words, so that it is quoted in one place and nobody has to parse a sentence.
package advice

import (
	"strings"

	"github.com/ha-install/ha-install/provision/base/shell"
)

// Inventory is the word that stands for the inventory's path where that is not known.
const Inventory = "INVENTORY"

const argument = "%s"

// literal is unexported, so that other packages can only pass a constant. No path or name can then
// reach a shell without quotes.
type literal string

// Command is a line for a shell. Commands can be compared with ==. The zero value is no command.
type Command struct {
	format string
	args   list
}

// New returns a command. The format is shell text in which two things are special: the word INVENTORY, and %s
// for one argument. The last %s takes all arguments that are left, which may be none.
func New(format literal, args ...string) Command {
	return Command{format: string(format), args: listOf(args)}
}

// Line prints the command for a shell, with inventory as the inventory's path.
func (c Command) Line(inventory string) string {
	var line []string
	args, words := c.args.items(), strings.Split(c.format, " ")
	for i, word := range words {
		switch before, after, takes := strings.Cut(word, argument); {
		case word == Inventory:
			line = append(line, quote(Path(inventory)))
		case takes:
			taken := min(1, len(args))
			if !strings.Contains(strings.Join(words[i+1:], " "), argument) {
				taken = len(args)
			}
			for _, arg := range args[:taken] {
				line = append(line, before+quote(arg)+after)
			}
			args = args[taken:]
		default:
			line = append(line, word)
		}
	}
	return strings.Join(line, " ")
}

// String prints the command with the word INVENTORY.
func (c Command) String() string { return c.Line(Inventory) }

// IsZero reports whether there is no command.
func (c Command) IsZero() bool { return c == Command{} }

// Like reports whether two commands differ at most in their arguments.
func (c Command) Like(other Command) bool { return c.format == other.format }

// Path returns a file's path in a form that no program takes for a flag.
func Path(path string) string {
	if len(path) > 1 && path[0] == '-' {
		return "./" + path
	}
	return path
}

func quote(word string) string { return shell.Quote([]string{word}) }

// list is a slice of strings that can be compared. Each item ends with NUL, which no argument can hold.
type list string

func listOf(items []string) (l list) {
	for _, item := range items {
		l += list(strings.ReplaceAll(item, "\x00", "") + "\x00")
	}
	return l
}

func (l list) items() []string {
	items := strings.Split(string(l), "\x00")
	return items[:len(items)-1]
}
