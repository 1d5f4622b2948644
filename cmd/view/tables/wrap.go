package tables

import (
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/charmbracelet/x/ansi"

	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/report/status"
)

// wrap fills lines of the screen with pieces of a text. It never breaks a piece.
func wrap(firstIndent, indent string, pieces []string) (lines []string) {
	for _, word := range pieces {
		last := len(lines) - 1
		switch {
		case last < 0:
			lines = []string{firstIndent + word}
		case ansi.StringWidth(lines[last]+" "+word) > briefColumns:
			lines = append(lines, indent+word)
		default:
			lines[last] += " " + word
		}
	}
	return lines
}

// A command must be pasted in one piece. It stands after a colon in a note, and at the end of any other sentence.
var (
	afterColon = regexp.MustCompile(`: (.+?)(?:\. |$)`)
	lastClause = regexp.MustCompile(`^.*[,;:] (.+)$`)
)

// piecesOf splits text into words, but keeps each clause whole that is at most that wide.
func piecesOf(text string, clause *regexp.Regexp, widest int) (pieces []string) {
	done := 0
	for _, at := range clause.FindAllStringSubmatchIndex(text, -1) {
		if from, to := at[2], at[1]; to-from <= widest {
			pieces = append(append(pieces, strings.Fields(text[done:from])...), strings.TrimSpace(text[from:to]))
			done = to
		}
	}
	return append(pieces, strings.Fields(text[done:])...)
}

// wrapItem lays out one sentence of a list.
func wrapItem(sentence string) []string {
	const indent = "    "
	return wrap("  ", indent, piecesOf(sentence, lastClause, briefColumns-len(indent)))
}

// wrapNote leaves a command that is too long to the terminal, from which it is copied as one line.
func wrapNote(c status.Cause) []string {
	widest := 0
	if _, note := c.Advice(); hasCommand(note) {
		widest = math.MaxInt
	}
	return wrap("  ", "  ", piecesOf(c.Note, afterColon, widest))
}

func hasCommand(note advice.Text) bool {
	command, _ := note.First()
	return !command.IsZero()
}

// clip keeps the first most lines, and marks a cut.
func clip(lines []string, most int) []string {
	if len(lines) <= most {
		return lines
	}
	const mark = " ..."
	kept := slices.Clone(lines[:most])
	kept[most-1] = ansi.Truncate(kept[most-1], briefColumns-len(mark), "") + mark
	return kept
}
