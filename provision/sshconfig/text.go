package sshconfig

import (
	"bytes"
	"encoding/binary"
	"strings"
	"unicode/utf16"

	"github.com/ha-install/ha-install/inventory/usertext"
)

var plainText = strings.NewReplacer("\r\n", "\n", "\r", "\n", "\ufeff", "", "\u00a0", " ")

// ReadText reads one of ssh's files without what editors and Windows add: UTF-16, byte
// order marks, carriage returns and no-break spaces. Lines keep their numbers.
func ReadText(name string) ([]byte, error) {
	raw, err := usertext.ConfigLimit.ReadFile(name)
	if err != nil {
		return nil, err
	}
	return PlainText(raw), nil
}

// PlainText is ReadText for a file's content.
func PlainText(raw []byte) []byte {
	text := string(raw)
	switch {
	case bytes.HasPrefix(raw, []byte{0xff, 0xfe}):
		text = fromUTF16(raw, binary.LittleEndian)
	case bytes.HasPrefix(raw, []byte{0xfe, 0xff}):
		text = fromUTF16(raw, binary.BigEndian)
	}
	return []byte(plainText.Replace(text))
}

func fromUTF16(raw []byte, order binary.ByteOrder) string {
	units := make([]uint16, len(raw)/2)
	for i := range units {
		units[i] = order.Uint16(raw[2*i:])
	}
	return string(utf16.Decode(units))
}
