// Package resaved writes a text again as editors, Windows and copy-and-paste leave it.
package resaved

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

// Encoded returns forms, by name, that change no character of any line.
func Encoded(text string) map[string]string {
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	return map[string]string{
		"as it is":          text,
		"CRLF":              crlf,
		"mixed line ends":   strings.Replace(text, "\n", "\r\n", 1),
		"Notepad":           "\ufeff" + crlf,
		"PowerShell":        wide("\ufeff"+crlf, binary.LittleEndian),
		"UTF-16 big endian": wide("\ufeff"+text, binary.BigEndian),
		"no final line end": strings.TrimSuffix(text, "\n"),
		"code fence":        "```text\n" + text + "```\n",
	}
}

// Saved adds the forms that mean the same in YAML and JSON.
func Saved(text string) map[string]string {
	forms := Encoded(text)
	forms["CR"] = strings.ReplaceAll(text, "\n", "\r")
	forms["trailing spaces"] = strings.ReplaceAll(text, "\n", "  \n")
	forms["blank lines"] = "\n" + strings.ReplaceAll(text, "\n", "\n\n") + " \n"
	return forms
}

// Pasted adds the forms that mean the same where indentation does not count.
func Pasted(text string) map[string]string {
	forms := Saved(text)
	forms["indented"] = "\t" + strings.ReplaceAll(text, "\n", "\n    ")
	forms["web page"] = "\u200b" + strings.NewReplacer(" ", "\u00a0", "\n", "\u00a0\n").Replace(text)
	return forms
}

// Unmarked returns UTF-16 without a byte order mark, which is refused, by iconv's name for each order.
func Unmarked(text string) map[string]string {
	return map[string]string{"UTF-16LE": wide(text, binary.LittleEndian), "UTF-16BE": wide(text, binary.BigEndian)}
}

func wide(text string, order binary.AppendByteOrder) string {
	var out []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		out = order.AppendUint16(out, unit)
	}
	return string(out)
}

// File writes text to a temporary file and returns its path.
func File(t testing.TB, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(name, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
	return name
}
