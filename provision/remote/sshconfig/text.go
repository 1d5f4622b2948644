package sshconfig

import (
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/inventory/usertext"
)

var plainText = strings.NewReplacer("\ufeff", "", "\u00a0", " ")

// ReadText reads one of ssh's files without what editors and Windows add: UTF-16, byte
// order marks, carriage returns and no-break spaces. Lines keep their numbers.
func ReadText(name string) ([]byte, error) {
	raw, err := usertext.ConfigLimit.ReadFile(name)
	if err != nil {
		return nil, err
	}
	return PlainText(name, raw)
}

// PlainText is ReadText for a file's content.
func PlainText(name string, raw []byte) ([]byte, error) {
	if err := usertext.RefuseUnmarked(raw); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if usertext.IsUTF16(raw) { // ssh appends to known_hosts in ASCII, which may leave half a character
		raw = raw[:len(raw)&^1]
	}
	if text, err := usertext.Decode(raw); err == nil { // else it is no text, which its parser reports
		raw = text
	}
	return []byte(plainText.Replace(string(raw))), nil
}
