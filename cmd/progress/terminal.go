package progress

import (
	"errors"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/ha-install/ha-install/cmd/exitcode"
)

// glyphs are the glyphs of the live view.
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

// terminal returns the terminal for the live view, or nil if the view is not to be used.
func (f *RunFlags) terminal(out io.Writer) (*os.File, error) {
	file, _ := out.(*os.File)
	able := file != nil && term.IsTerminal(int(file.Fd())) && os.Getenv("TERM") != "" && os.Getenv("TERM") != "dumb"
	switch {
	case f.progress == progressLive && f.Output == "json":
		return nil, &exitcode.UsageError{Err: errors.New("--progress live and -o json cannot be used together")}
	case f.progress == progressLive && f.debug:
		return nil, &exitcode.UsageError{Err: errors.New("--progress live and --debug cannot be used together")}
	case f.progress == progressLive && !able:
		return nil, &exitcode.UsageError{Err: errors.New("--progress live: standard output is not a terminal with cursor control; use --progress plain")}
	case f.progress == progressPlain || f.debug || f.Output == "json" || !able:
		return nil, nil
	}
	return file, nil
}

// colourful follows https://no-color.org.
func colourful() bool { return os.Getenv("NO_COLOR") == "" }
