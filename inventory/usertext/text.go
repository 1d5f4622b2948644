// Package usertext reads text as editors, Windows and copy-and-paste leave it.
// It repairs unambiguous damage and names the cause of the rest. Lines keep
// their numbers. Errors never quote a line, which may hold a secret.
package usertext

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	textunicode "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Fault is something wrong at one place in a text.
type Fault struct {
	Line, Column int // from 1, in characters
	Message      string
	Hint         string // what to do
}

func (f *Fault) Error() string { return fmt.Sprintf("line %d: %s; %s", f.Line, f.Message, f.Hint) }

// faultAt makes a Fault at a byte offset.
func faultAt(text []byte, offset int, message, hint string) *Fault {
	before := text[:offset]
	start := bytes.LastIndexByte(before, '\n') + 1
	return &Fault{bytes.Count(before, []byte("\n")) + 1, utf8.RuneCount(before[start:]) + 1, message, hint}
}

const (
	byteOrderMark = "\ufeff"
	saveAsUTF8    = "save the file as UTF-8"
)

// Decode converts to UTF-8 as a byte order mark says, and all line ends to "\n". It removes
// the marks, and a Markdown code fence around the whole. The error is a *Fault.
func Decode(data []byte) ([]byte, error) {
	text, err := transcode(data)
	if err != nil {
		return nil, err
	}
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	text = strings.ReplaceAll(text, "\n"+byteOrderMark, "\n") // files joined with cat
	return []byte(fenced.ReplaceAllString(text, "$1\n$2")), nil
}

var fenced = regexp.MustCompile("(?s)\\A(\\s*)```[\\w \t\r-]*\n(.*\n)[ \t]*```\\s*\\z")

// otherFormats are known by their first bytes.
var otherFormats = []struct{ start, name, hint string }{
	{"\xff\xfe\x00\x00", "UTF-32", saveAsUTF8},
	{"\x00\x00\xfe\xff", "UTF-32", saveAsUTF8},
	{`{\rtf`, "rich text (RTF)", "save it as plain text"},
	{"PK\x03\x04", "a ZIP archive or an office document", "unpack it, or save it as plain text"},
	{"\x1f\x8b\x08", "compressed with gzip", "unpack it"},
	{"\x00GITCRYPT", "encrypted with git-crypt", "run git-crypt unlock"},
	{"age-encryption.org/v1\n", "encrypted with age", "decrypt it with age --decrypt"},
	{"-----BEGIN AGE ENCRYPTED FILE-----", "encrypted with age", "decrypt it with age --decrypt"},
	{"-----BEGIN PGP MESSAGE-----", "encrypted with GnuPG", "decrypt it with gpg --decrypt"},
	{"version https://git-lfs.github.com/spec/", "a pointer of Git LFS", "run git lfs pull"},
	{"<!DOCTYPE html", "a web page", "download the raw file"},
	{"<!doctype html", "a web page", "download the raw file"},
}

// transcode returns data in UTF-8, without a byte order mark. It keeps bytes of
// other encodings: in a comment they may do no harm.
func transcode(data []byte) (string, error) {
	for _, f := range otherFormats {
		if bytes.HasPrefix(bytes.TrimSpace(data), []byte(f.start)) {
			return "", &Fault{1, 1, "the file is " + f.name, f.hint}
		}
	}
	if IsUTF16(data) && len(data)%2 != 0 {
		return "", &Fault{1, 1, "the file is UTF-16, and is cut off or continues in another encoding", saveAsUTF8}
	}
	if err := RefuseUnmarked(data); err != nil {
		return "", err
	}
	text, _, err := transform.Bytes(textunicode.BOMOverride(transform.Nop), data)
	return strings.TrimLeft(string(text), byteOrderMark), err
}

// IsUTF16 reports whether data begins with a byte order mark of UTF-16.
func IsUTF16(data []byte) bool {
	return bytes.HasPrefix(data, []byte("\xff\xfe")) || bytes.HasPrefix(data, []byte("\xfe\xff"))
}

// twoWideCharacters is two ASCII characters in UTF-16. One zero byte would also match many a random passphrase.
var twoWideCharacters = regexp.MustCompile(`\A(?:(?:[\x01-\x7f]\x00){2}|(?:\x00[\x01-\x7f]){2})`)

// RefuseUnmarked returns a *Fault for what looks like UTF-16 without a byte order mark, which a parser would take for garbage.
func RefuseUnmarked(data []byte) error {
	if !twoWideCharacters.Match(data) {
		return nil
	}
	encoding := "UTF-16LE"
	if data[0] == 0 {
		encoding = "UTF-16BE"
	}
	return &Fault{1, 1, "the file looks like UTF-16 without a byte order mark", "convert it with iconv -f " + encoding + " -t UTF-8"}
}

// printable reports the first byte that is not UTF-8 text. Parsers do so too,
// but without its line.
func printable(text []byte) error {
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRune(text[i:])
		switch {
		case r == utf8.RuneError && size == 1:
			return faultAt(text, i, fmt.Sprintf("byte 0x%02x is not UTF-8", text[i]), saveAsUTF8)
		case r == 0:
			return faultAt(text, i, "a zero byte: the file is binary, or partly UTF-16", saveAsUTF8)
		case r == 0x1b:
			return faultAt(text, i, "a terminal's escape code (U+001B)", "copy the text again without colours")
		case unicode.IsControl(r) && r != '\n' && r != '\t' && r != 0x85:
			return faultAt(text, i, fmt.Sprintf("control character U+%04X", r), "remove it")
		}
		i += size
	}
	return nil
}

// Lines is Decode for formats where indentation means nothing, such as lists
// of keys. It also trims each line and removes invisible characters.
func Lines(data []byte) ([]byte, error) {
	text, err := Decode(data)
	if err != nil {
		return nil, err
	}
	var out []byte
	for line := range bytes.Lines(text) {
		out = append(append(out, bytes.TrimSpace(bytes.Map(visible, line))...), '\n')
	}
	return out, nil
}

// FirstLine returns the first line of a file with a passphrase. Spaces and a
// lone "\r" stay: the file may hold random bytes, and each adds to its strength.
func FirstLine(data []byte) (string, error) {
	text, err := transcode(data)
	return firstLine(text), err
}

// FirstLineAsUTF16 is what else a file's first line may mean, to be tried on a backup: earlier releases sealed with it.
// They read UTF-16 without a mark too, and replaced each stray surrogate by itself. It is "" for other files.
func FirstLineAsUTF16(data []byte) string {
	if !IsUTF16(data) && !twoWideCharacters.Match(data) {
		return ""
	}
	var order binary.ByteOrder = binary.LittleEndian
	if data[0] == 0 || data[0] == 0xfe {
		order = binary.BigEndian
	}
	units := make([]uint16, len(data)/2)
	for i := range units {
		units[i] = order.Uint16(data[2*i:])
	}
	return firstLine(strings.TrimLeft(string(utf16.Decode(units)), byteOrderMark))
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(fenced.ReplaceAllString(text, "$2"), "\n")
	return strings.TrimSuffix(line, "\r")
}

// AnyCase reads an enum in any letter case, with or without "-" and "_".
func AnyCase[T ~string](values ...T) func(string) string {
	return func(text string) string {
		for _, value := range values {
			if Fold(text) == Fold(string(value)) {
				return string(value)
			}
		}
		return text
	}
}

// Fold normalises a name, so that pod_cidr, pod-cidr and podCIDR are equal.
func Fold(name string) string {
	return strings.NewReplacer("_", "", "-", "").Replace(strings.ToLower(name))
}
