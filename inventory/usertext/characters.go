package usertext

import (
	"fmt"
	"strings"
	"unicode"
)

const (
	curlyQuotes = "“”„‘’‚«»"
	retype      = "replace it with the plain character, or remove it"
)

// visible maps unusual spaces to " ", and invisible characters to -1.
func visible(r rune) rune {
	switch {
	case unicode.Is(unicode.Zs, r):
		return ' '
	case unicode.Is(unicode.Cf, r):
		return -1
	}
	return r
}

func hidden(r rune) bool { return visible(r) != r }

// lookalike names a character that people take for an ASCII one, or do not see; "" for others.
func lookalike(r rune) string {
	var name string
	switch {
	case r <= unicode.MaxASCII:
		return ""
	case r == 0xa0:
		name = "a no-break space"
	case visible(r) == ' ':
		name = "a typographic space"
	case hidden(r):
		name = "an invisible character"
	case strings.ContainsRune(curlyQuotes, r):
		name = "a curly quotation mark"
	case unicode.Is(unicode.Dash, r):
		name = "a typographic dash"
	case r == '•':
		name = "a bullet"
	case r >= 0xff01 && r <= 0xff5e:
		name = "a full-width character"
	default:
		return ""
	}
	return fmt.Sprintf("%s (%U)", name, r)
}

// Lookalike names the first character that is invisible or only looks like
// ASCII, such as "a no-break space (U+00A0)". It is "" when there is none.
func Lookalike(text string) string {
	for _, r := range text {
		if name := lookalike(r); name != "" {
			return name
		}
	}
	return ""
}

// Control names the first control character or Unicode line separator, such as "the control
// character U+001B". Tabs, carriage returns and line feeds do not count. It is "" when there is none.
func Control(text string) string {
	for _, r := range text {
		if unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp) && !strings.ContainsRune("\t\r\n", r) {
			return fmt.Sprintf("the control character %U", r)
		}
	}
	return ""
}
