package redact

import (
	"encoding/base64"
	"encoding/json"
	"html"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// scope says where a text counts as a secret. The shorter it is, the more likely it occurs by chance.
type scope int

const (
	nowhere  scope = iota
	inQuotes       // "admin", '4711'
	asWord         // hunter2 or 804177, but not in 18041770
	anywhere
)

// The least lengths for these scopes.
const (
	shortestQuoted = 4
	shortestWord   = 5
	shortestText   = 8
)

// commonWords are values of many charts, and words of our own messages.
var commonWords = []string{"true", "false", "null", "none", "default", "enabled", "disabled", "password", "postgres", "kubernetes", "kube-system"}

func scopeOf(form string) scope {
	switch {
	case len(form) < shortestQuoted || slices.Contains(commonWords, strings.ToLower(form)):
		return nowhere
	case len(form) >= shortestText:
		return anywhere
	case len(form) >= shortestWord && strings.TrimFunc(form, unicode.IsLetter) != "":
		return asWord
	}
	return inQuotes
}

func (s scope) covers(text string, at span) bool {
	before, after := text[max(at.start-1, 0):at.start], text[at.end:min(at.end+1, len(text))]
	switch s {
	case inQuotes:
		return strings.ContainsAny(before, `"'`) && (after == before || after == `\`)
	case asWord:
		return !strings.ContainsFunc(before+after, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) })
	}
	return s == anywhere
}

// partsOf returns a value, and what a message may quote of it: its lines, and the password of a URL.
func partsOf(value string) []string {
	parts := append([]string{value}, secretsInURLs(value)...)
	for line := range strings.Lines(value) {
		if line = strings.TrimSpace(line); line != value && !strings.HasPrefix(line, "-----") { // all PEM files have that line
			parts = append(parts, line)
		}
	}
	return parts
}

// spellingsOf returns a text as Go, JSON, YAML, a shell, a JSON schema's error, a URL and HTML write it.
func spellingsOf(text string) []string {
	text = strings.TrimSpace(text)
	quoted := inner(strconv.Quote(text))
	inJSON, _ := json.Marshal(text) // a string cannot fail
	inHTML := html.EscapeString(text)
	return append(numbersOf(text),
		text, quoted, inner(strconv.Quote(quoted)), inner(strconv.QuoteToASCII(text)),
		inner(string(inJSON)), inner(strconv.Quote(inner(string(inJSON)))),
		strings.ReplaceAll(text, "'", "''"), strings.ReplaceAll(text, "'", `'\''`),
		strings.NewReplacer(`\"`, `"`, "'", `\'`).Replace(quoted),
		url.QueryEscape(text), url.PathEscape(text), url.User(text).String(),
		inHTML, strings.ReplaceAll(inHTML, "+", "&#43;"),
	)
}

func inner(quoted string) string { return quoted[1 : len(quoted)-1] }

var (
	number    = regexp.MustCompile(`^[0-9]{5,}(\.[0-9]+)?$`)
	thousands = regexp.MustCompile(`^([0-9]+)([0-9]{3})`)
)

// numbersOf returns what becomes of digits that a template leaves unquoted: 8.0417723e+07, or 80,417,723.
func numbersOf(text string) []string {
	if !number.MatchString(text) {
		return nil
	}
	n, _ := strconv.ParseFloat(text, 64)                         // out of range, it is infinite
	if octal, err := strconv.ParseInt(text, 0, 64); err == nil { // YAML 1.1 reads 0123 so
		n = float64(octal)
	}
	plain, exponential := strconv.FormatFloat(n, 'f', -1, 64), strconv.FormatFloat(n, 'e', -1, 64)
	grouped := plain
	for thousands.MatchString(grouped) {
		grouped = thousands.ReplaceAllString(grouped, "$1,$2")
	}
	mantissa, _, _ := strings.Cut(exponential, "e")
	return []string{plain, exponential, mantissa, grouped}
}

// encodingsOf returns a text in base64: alone, and at each of the three offsets inside a longer text.
func encodingsOf(text string) (all []string) {
	if len(text) < shortestQuoted {
		return nil
	}
	for _, e := range []*base64.Encoding{base64.StdEncoding, base64.URLEncoding} {
		all = append(all, e.EncodeToString([]byte(text)))
		for skip := range 3 {
			if rest := text[skip:]; len(rest) >= 6 {
				all = append(all, e.EncodeToString([]byte(rest[:len(rest)/3*3])))
			}
		}
	}
	return all
}
