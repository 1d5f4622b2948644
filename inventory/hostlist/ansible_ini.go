package hostlist

import (
	"errors"
	"regexp"
	"strings"
)

var (
	iniSection = regexp.MustCompile(`^\[([^:\]\s]+)(?::(\w+))?\]\s*(?:#.*)?$`)
	iniGroup   = regexp.MustCompile(`^([^:\]\s]+)\s*(?:#.*)?$`)
)

// readINI reads the format of Ansible's plugin ini. It reports whether the text has sections.
func (a *ansible) readINI(text []byte) (sections bool) {
	g, content := a.group("ungrouped"), "hosts"
	declared, mentioned := map[string]bool{"all": true, "ungrouped": true}, map[string]place{}
	for i, line := range strings.Split(string(text), "\n") {
		at, line := place{a.source.Name, i + 1}, strings.TrimSpace(line)
		switch m := iniSection.FindStringSubmatch(line); {
		case len(a.errors) >= maxErrors:
			return sections
		case line == "" || line[0] == '#' || line[0] == ';':
		case m != nil:
			switch g, content, sections = a.group(m[1]), m[2], true; content {
			case "", "hosts", "children":
				declared[g.name] = true
			case "vars":
				mentioned[g.name] = at
			default:
				a.fail(at, "a section of an unknown type", "want [NAME], [NAME:children] or [NAME:vars]")
			}
		case line[0] == '[' && line[len(line)-1] == ']':
			a.fail(at, "not a valid section", "want [NAME], without spaces")
		case content == "vars":
			if key, text, found := strings.Cut(line, "="); found {
				g.vars.set(strings.TrimSpace(key), iniValue(at, strings.TrimSpace(text)))
			} else {
				a.fail(at, "not a variable", "want name=value")
			}
		case content == "children":
			if child := iniGroup.FindStringSubmatch(line); child != nil {
				mentioned[child[1]] = at
				a.addChild(at, g, a.group(child[1]))
			} else {
				a.fail(at, "not the name of a group", "want one name on each line")
			}
		default:
			a.readHostLine(at, g, line)
		}
	}
	for name, at := range mentioned {
		if !declared[name] {
			a.fail(at, "the group "+shown(name)+" has no section of hosts or children", "add one, or correct the name")
		}
	}
	return sections
}

// maxErrors keeps a file of another kind from getting an error for each line.
const maxErrors = 20

func (a *ansible) readHostLine(at place, g *group, line string) {
	tokens, err := shellWords(line)
	if err != nil {
		a.fail(at, err.Error(), "close it")
		return
	}
	vars := newMapping(at)
	for _, token := range tokens[1:] {
		key, text, found := strings.Cut(token, "=")
		if !found {
			a.fail(at, "a word after the host is not a variable", "want name=value, with quotes around a value that has spaces")
			return
		}
		vars.set(key, iniValue(at, text))
	}
	a.addHosts(at, g, tokens[0], vars)
}

// shellWords splits a line as Python's shlex.split does with comments. A line that begins with
// neither a space nor "#" has at least one word.
func shellWords(line string) (all []string, err error) {
	var word strings.Builder
	var quote rune
	inWord, escaped := false, false
	finish := func() {
		if inWord {
			all = append(all, word.String())
		}
		word.Reset()
		inWord = false
	}
	for _, c := range line {
		switch {
		case escaped:
			if escaped = false; quote == '"' && c != '"' && c != '\\' {
				word.WriteByte('\\')
			}
			word.WriteRune(c)
		case c == '\\' && quote != '\'':
			escaped, inWord = true, true
		case quote != 0 && c == quote:
			quote = 0
		case quote != 0:
			word.WriteRune(c)
		case c == '"' || c == '\'':
			quote, inWord = c, true
		case c == '#':
			finish()
			return all, nil
		case c == ' ' || c == '\t':
			finish()
		default:
			inWord = true
			word.WriteRune(c)
		}
	}
	if quote != 0 || escaped {
		return nil, errors.New("a quotation is not closed")
	}
	finish()
	return all, nil
}

// pythonLiteral matches a string, a number or a constant of Python, which a comment may follow.
var pythonLiteral = regexp.MustCompile(`^(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'|(0|[1-9][0-9]*|[0-9]+\.[0-9]+|True|False|None))\s*(?:#.*)?$`)

var pythonEscapes = strings.NewReplacer(`\\`, `\`, `\'`, `'`, `\"`, `"`, `\n`, "\n", `\t`, "\t")

// iniValue reads a value as Ansible does, as a literal of Python or else as text. Numbers stay text.
func iniValue(at place, text string) *value {
	if m := pythonLiteral.FindStringSubmatch(text); m != nil && m[3] == "None" {
		return &value{kind: null, place: at}
	} else if m != nil {
		return &value{text: pythonEscapes.Replace(m[1]+m[2]) + m[3], place: at}
	}
	if strings.HasPrefix(text, "[") || strings.HasPrefix(text, "{") && !placeholder.MatchString(text) {
		if documents, err := parseYAML(at.file, []byte(text)); err == nil && len(documents) == 1 {
			return documents[0].movedTo(at)
		}
	}
	return &value{text: text, place: at}
}

// movedTo sets the place of a value and of all below it.
func (v *value) movedTo(at place) *value {
	if v.place != at {
		v.place = at
		for _, item := range v.items {
			item.movedTo(at)
		}
		for _, field := range v.fields {
			field.movedTo(at)
		}
	}
	return v
}
