// Package redact keeps secrets out of the text that leaves the program. Code that reads a secret passes it
// to Add. The terminal, the journals, plans, reports and the file of debug pass their text through Text.
//
// The secrets belong to the process, because any error may carry one to any output.
package redact

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Mark stands in the place of a secret.
const Mark = "(hidden)"

var known = struct {
	sync.Mutex
	secrets, public map[string]bool
	filter          Filter
	stale           bool // filter lacks a change
}{secrets: map[string]bool{}, public: map[string]bool{}}

// Add hides values from now on.
func Add(values ...string) { remember(known.secrets, values) }

// Exempt names texts that are no secret, such as the names of hosts. A password that is a part of one stays
// visible: hiding it would break the commands that we print, and the gap would give it away.
func Exempt(texts ...string) { remember(known.public, texts) }

func remember(set map[string]bool, texts []string) {
	known.Lock()
	defer known.Unlock()
	for _, text := range texts {
		if text != "" && !set[text] {
			set[text], known.stale = true, true
		}
	}
}

func current() Filter {
	known.Lock()
	defer known.Unlock()
	if known.stale {
		public := strings.Join(slices.Collect(maps.Keys(known.public)), "\n")
		known.filter = newFilter(slices.Collect(maps.Keys(known.secrets)), func(form string) scope {
			if strings.Contains(public, form) {
				return nowhere
			}
			return scopeOf(form)
		})
		known.stale = false
	}
	return known.filter
}

// Text hides all added values.
func Text(text string) string { return current().Replace(text) }

// Bytes is Text for a document. If that is a JSON object or array, only its string values change.
func Bytes(data []byte) []byte {
	f := current()
	if len(f.patterns) == 0 {
		return data
	}
	if isJSON(data) {
		return jsonString.ReplaceAllFunc(data, f.replaceInJSON)
	}
	return []byte(f.Replace(string(data)))
}

func isJSON(data []byte) bool {
	return bytes.IndexAny(bytes.TrimSpace(data), "{[") == 0 && json.Valid(data)
}

var (
	// jsonString includes the colon after a key.
	jsonString = regexp.MustCompile(`"(?:[^"\\]|\\.)*":?`)
	// keyword matches the kinds, states and phases that programs read, whatever a secret is.
	keyword = regexp.MustCompile(`^[a-z-]{1,20}$`)
)

func (f Filter) replaceInJSON(token []byte) []byte {
	var text string
	if json.Unmarshal(token, &text) != nil || keyword.MatchString(text) { // a key is no JSON value
		return token
	}
	hidden := f.Replace(text)
	if hidden == text {
		return token
	}
	quoted, _ := json.Marshal(hidden) // a string cannot fail
	return quoted
}

// Filter hides a fixed set of values.
type Filter struct{ patterns []pattern }

type pattern struct {
	text  string
	scope scope
}

// Of returns a filter that hides short values and common words too, wherever they are. It suits a text
// that no program reads, such as a diff.
func Of(values ...string) Filter {
	return newFilter(values, func(form string) scope {
		if len(form) < shortestWord {
			return nowhere
		}
		return anywhere
	})
}

func newFilter(values []string, scopeOf func(form string) scope) (f Filter) {
	seen := map[string]bool{}
	for _, value := range values {
		for _, part := range partsOf(value) {
			forms := encodingsOf(part)
			if scopeOf(part) != nowhere {
				forms = append(forms, spellingsOf(part)...)
			}
			for _, form := range forms {
				if s := scopeOf(form); s != nowhere && !seen[form] {
					seen[form] = true
					f.patterns = append(f.patterns, pattern{form, s})
				}
			}
		}
	}
	return f
}

// span is a range of bytes, without its end.
type span struct{ start, end int }

// find returns where text has secrets, in order. Those that overlap are one.
func (f Filter) find(text string) (found []span) {
	var all []span
	for _, p := range f.patterns {
		for from := 0; ; from++ {
			i := strings.Index(text[from:], p.text)
			if i < 0 {
				break
			}
			from += i
			if at := (span{from, from + len(p.text)}); p.scope.covers(text, at) {
				all = append(all, at)
			}
		}
	}
	slices.SortFunc(all, func(a, b span) int { return cmp.Compare(a.start, b.start) })
	for _, at := range all {
		if last := len(found) - 1; last >= 0 && at.start < found[last].end {
			found[last].end = max(found[last].end, at.end)
		} else {
			found = append(found, at)
		}
	}
	return found
}

// Replace puts Mark in the place of each secret.
func (f Filter) Replace(text string) string {
	var out strings.Builder
	from := 0
	for _, at := range f.find(text) {
		out.WriteString(text[from:at.start] + Mark)
		from = at.end
	}
	return out.String() + text[from:]
}
