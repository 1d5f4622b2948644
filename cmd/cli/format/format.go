package format

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
)

// ShortDuration formats d, rounded to 100 ms.
func ShortDuration(d units.Seconds) string {
	return d.Duration().Round(100 * time.Millisecond).String()
}

// Age formats d as "3d4h", "12m" or "40s".
func Age(d time.Duration) string {
	switch {
	case d >= 24*time.Hour:
		return fmt.Sprintf("%dd%dh", int(d.Hours())/24, int(d.Hours())%24)
	case d >= time.Hour:
		return fmt.Sprintf("%dh%dm", int(d.Hours()), int(d.Minutes())%60)
	case d >= time.Minute:
		return fmt.Sprintf("%dm", int(d.Minutes()))
	default:
		return fmt.Sprintf("%ds", int(d.Seconds()))
	}
}

// Days formats d in days if it is exactly one day, or two days or more.
func Days(d time.Duration) string {
	if d >= 48*time.Hour || d >= 24*time.Hour && d%(24*time.Hour) == 0 {
		return fmt.Sprintf("%dd", int(d.Hours()/24))
	}
	return d.Round(time.Second).String()
}

// OrDash returns s, or "-" for an empty table cell.
func OrDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// Few is how many hosts a reader takes in one by one.
const Few = 12

// Some joins names with commas, and counts those beyond the first Few.
func Some(names []string) string {
	if len(names) > Few {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:Few], ", "), len(names)-Few)
	}
	return strings.Join(names, ", ")
}

// FirstLine returns s up to its first newline.
func FirstLine(s string) string {
	line, _, _ := strings.Cut(s, "\n")
	return line
}

// Indent indents every line after the first.
func Indent(s string) string { return strings.ReplaceAll(strings.TrimRight(s, "\n"), "\n", "\n  ") }

// IndentBlock indents every line by four spaces and ends with one newline.
func IndentBlock(s string) string {
	return "    " + strings.ReplaceAll(strings.TrimRight(s, "\n"), "\n", "\n    ") + "\n"
}

// WriteJSON prints v as indented JSON.
func WriteJSON(out io.Writer, v any) error {
	enc := json.NewEncoder(out)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}
