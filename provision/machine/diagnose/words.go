package diagnose

import (
	"encoding/json"
	"regexp"
	"strings"
	"unicode"

	"github.com/ha-install/ha-install/inventory/redact"
)

// secrets match what other programs may have logged. The first group of each stays.
var secrets = []*regexp.Regexp{
	regexp.MustCompile(`(?s)(-----BEGIN [A-Z ]*PRIVATE KEY-----).*?(?:-----END [A-Z ]*PRIVATE KEY-----|\z)`),
	regexp.MustCompile(`(://)[^/\s:@]+:[^/\s]+@`),
	regexp.MustCompile(`(?i)(\b(?:Bearer|Basic) )[\w.+/=~-]{8,}`),
	regexp.MustCompile(`(?i)((?:password|passwd|secret|token|access.?key|certificate-key)(?:=|\\?": ?)\\?"?)[^\s"\\&]+`),
	regexp.MustCompile(`(\b[a-z0-9]{6}\.)[a-z0-9]{16}\b`), // a bootstrap token
	regexp.MustCompile(`(\beyJ)[\w-]+\.[\w-]+\.[\w-]+`),   // a JWT
}

// Redact removes from a log the secrets that this program knows, and whatever looks like another.
func Redact(text []byte) []byte {
	text = redact.Bytes(text)
	for _, secret := range secrets {
		text = secret.ReplaceAll(text, []byte("${1}[removed]"))
	}
	return text
}

var (
	// The headers of klog, containerd and HAProxy say when and where, which the reader does not need.
	header = regexp.MustCompile(`^([IWEF]\d{4} [\d:.]+ +\d+ \S+\] |time="[^"]*" level=\w+ |\[ALERT\] +\(\d+\) : )`)
	// An API server that rejects its encryption configuration may quote the key.
	encodedKey = regexp.MustCompile(`[A-Za-z0-9+/]{22,}={1,2}|(?i)(?:\bsecret: ?)\S{16,}`)
	colour     = regexp.MustCompile("\x1b\\[[0-9;]*[A-Za-z]")
)

// maxWords bounds a quotation, in characters.
const maxWords = 300

// quotation makes a line of a log fit to be shown.
func quotation(text string) string {
	var zap struct{ Msg, Error string }
	if json.Unmarshal([]byte(text), &zap) == nil && zap.Msg != "" {
		text = strings.TrimSuffix(zap.Msg+": "+zap.Error, ": ")
	}
	text = encodedKey.ReplaceAllString(string(Redact([]byte(header.ReplaceAllString(text, "")))), "[removed]")
	if rest, ok := strings.CutPrefix(text, `"command failed" err="`); ok {
		text = strings.TrimSuffix(rest, `"`)
	}
	return Printable(strings.NewReplacer(`\\\"`, `'`, `\"`, `'`, `"`, `'`, `\n`, " ").Replace(text))
}

// Printable puts text from a host on one short line, without anything that steers a terminal.
// It shortens in the middle, because an error ends with its reason.
func Printable(text string) string {
	text = redact.Text(text) // a secret that is cut would not be recognized later
	runes := []rune(strings.Join(strings.FieldsFunc(colour.ReplaceAllString(text, ""), func(r rune) bool {
		return unicode.IsSpace(r) || !unicode.IsPrint(r)
	}), " "))
	if len(runes) <= maxWords {
		return string(runes)
	}
	return string(runes[:maxWords/2]) + " … " + string(runes[len(runes)-maxWords/2:])
}
