package progress

import (
	"os"
	"strings"
)

// glyphs are the spinner, bar and ellipsis characters of the live view.
type glyphs struct {
	spinner          []string
	full, empty, cut string
}

var (
	utf8Glyphs  = glyphs{spinner: strings.Split("⠋⠙⠹⠸⠼⠴⠦⠧⠇⠏", ""), full: "━", empty: "─", cut: "…"}
	asciiGlyphs = glyphs{spinner: strings.Split(`-\|/`, ""), full: "#", empty: ".", cut: "~"}
)

// utf8Locale reports whether the locale uses UTF-8, by POSIX precedence.
func utf8Locale() bool {
	for _, name := range []string{"LC_ALL", "LC_CTYPE", "LANG"} {
		if v := strings.ToLower(os.Getenv(name)); v != "" {
			return strings.Contains(v, "utf-8") || strings.Contains(v, "utf8")
		}
	}
	return false
}

// ANSI SGR codes. The terminal's theme picks the actual colours.
const (
	dim    = "2"
	red    = "31"
	green  = "32"
	yellow = "33"
	cyan   = "36"
)

func paint(on bool, colour, text string) string {
	if !on || colour == "" || text == "" {
		return text
	}
	return "\x1b[" + colour + "m" + text + "\x1b[0m"
}

// Values of --progress.
const (
	progressAuto  = "auto"
	progressLive  = "live"
	progressPlain = "plain"
)

// colourful follows https://no-color.org.
func colourful() bool { return os.Getenv("NO_COLOR") == "" }
