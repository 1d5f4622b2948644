package usertext

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

const checkLayout = "check the indentation, and that brackets and quotations are closed"

// syntaxFault gives an error of the YAML parser its place and its likely cause.
func syntaxFault(err error, text []byte) *Fault {
	load, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		return &Fault{1, 1, "not YAML: " + err.Error(), checkLayout}
	}
	place := load.Mark
	if strings.Contains(load.Message, "end of stream") || strings.Contains(load.Message, "expected ':'") {
		place = load.ContextMark // where the unterminated item starts
	}
	f := &Fault{Line: max(place.Line, 1), Column: max(place.Column, 1), Message: "not YAML: " + load.Message}
	lines := strings.Split(string(text), "\n")
	at := min(f.Line, len(lines)) - 1
	// The parser often fails one line after the mistake.
	for _, i := range []int{at, previous(lines, at)} {
		if slip := mistakeIn(lines[i]); slip != nil {
			slip.Line, slip.Message = i+1, "not YAML: "+slip.Message
			return slip
		}
	}
	if load.ContextMsg != "" && load.ContextMark.Line != 0 && load.ContextMark.Line != f.Line {
		f.Message += fmt.Sprintf(" %s that began on line %d", load.ContextMsg, load.ContextMark.Line)
	}
	f.Hint = syntaxHint(load.Message, lines[at])
	return f
}

// previous finds the last line before at that is not blank or a comment, else at.
func previous(lines []string, at int) int {
	for i := at - 1; i >= 0; i-- {
		if line := strings.TrimLeft(lines[i], " \t"); line != "" && line[0] != '#' {
			return i
		}
	}
	return at
}

// commonMistakes are lines that explain a syntax error near them.
var commonMistakes = []struct {
	line          *regexp.Regexp
	message, hint string
}{
	{regexp.MustCompile(`^(<{7}|={7}|>{7})( |$)`), "a merge conflict marker", "resolve the conflict"},
	{regexp.MustCompile("^ *```"), "a Markdown code fence", "keep only what is between the fences"},
	{regexp.MustCompile(`^(\$ |cat .*<<|kubectl .*<<|EOF *$)`), "a line of a shell command", "remove it"},
	{regexp.MustCompile(`^ +--- *$`), `"---" is indented`, "move it to the start of the line"},
	{regexp.MustCompile(`^ *(//|;)`), "a comment of another language", `begin comments with "#"`},
	{regexp.MustCompile(`^[^"'#]*\{[{%]`), "a template placeholder", "render the template first"},
	{regexp.MustCompile(`^ *\w+:[^\s/:][^:]*$`), "no space after the colon", `write "key: value"`},
	{regexp.MustCompile(`^ *-\w+: `), "no space after the dash", `write "- key: value"`},
	{regexp.MustCompile(`^ *\w+ *= *\S`), `"=" instead of a colon`, `write "key: value"`},
}

// layout matches a line up to its value's first character, or up to a comment.
var layout = regexp.MustCompile(`^[^:#"']*(: *.?)?`)

func mistakeIn(line string) *Fault {
	for i, r := range layout.FindString(line) {
		if name := lookalike(r); name != "" {
			return faultAt([]byte(line), i, name, retype)
		}
	}
	for _, slip := range commonMistakes {
		if slip.line.MatchString(line) {
			return faultAt([]byte(line), len(line)-len(strings.TrimLeft(line, " ")), slip.message, slip.hint)
		}
	}
	return nil
}

// hints are the usual remedies, by a part of the parser's message.
var hints = []struct{ message, hint string }{
	{"unknown anchor", `define it before its use: &name; quote a value that begins with "*"`},
	{"alphabetic or numeric", `quote a value that begins with "*" or "&"`},
	{"escape", backslash},
	{"hex", backslash},
	{"mapping values are not allowed", `check the indentation, and quote a value that contains ": "`},
	{"sequence entries are not allowed", "begin each item of a list on its own line"},
	{"cannot start any token", "quote a value that begins with one of @ ` % or a tab"},
	{"end of stream", "close the quotation"},
	{"document start", "indent all top-level keys alike, the first line too"},
	{"could not find expected ':'", `write "key: value", with a space after the colon`},
}

const backslash = "a backslash in double quotes begins an escape: use single quotes, or / in a path"

func syntaxHint(message, line string) string {
	if strings.HasPrefix(strings.TrimLeft(line, " "), "\t") {
		return "indent with spaces, not tabs"
	}
	for _, h := range hints {
		if strings.Contains(message, h.message) {
			return h.hint
		}
	}
	return checkLayout
}

// JSON is Decode for one JSON value, whose syntax it checks.
func JSON(data []byte) ([]byte, error) {
	text, err := Decode(data)
	if err != nil {
		return nil, err
	}
	if err := printable(text); err != nil {
		return nil, err
	}
	var syntax *json.SyntaxError
	if err := json.Unmarshal(text, new(json.RawMessage)); !errors.As(err, &syntax) {
		return text, err
	}
	last, size := utf8.DecodeLastRune(text[:syntax.Offset]) // the offset is behind the wrong character
	at, cause := int(syntax.Offset)-size, syntax.Error()
	if strings.Contains(cause, "unexpected end") {
		cause = "the file is empty or cut off"
	} else if name := lookalike(last); name != "" {
		cause = name
	}
	return nil, faultAt(text, at, "not JSON: "+cause, "use the file as it was written")
}
