package usertext

import (
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/test/helper/resaved"
)

var block = string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: []byte(strings.Repeat("key", 50))}))

func TestPEMIsRepaired(t *testing.T) {
	two := block + block
	forms := resaved.Pasted(two)
	forms["one line"] = strings.ReplaceAll(two, "\n", " ")
	forms["joined without a line end"] = strings.TrimSpace(block) + block
	forms["joined with marks"] = "\ufeff" + block + "\ufeff" + block
	forms["only the second is indented"] = block + "  " + block
	forms["a JSON string"] = fmt.Sprintf("%q", two)
	for form, text := range forms {
		got, err := PEM([]byte(text))
		if err != nil || !strings.Contains(strings.ReplaceAll(string(got), "\r\n", "\n")+"\n", two) {
			t.Errorf("%s: %q, %v", form, got, err)
		}
	}
}

func TestSoundPEMKeepsItsBytes(t *testing.T) {
	text := "# M\xfcller\r\n" + strings.ReplaceAll(block, "\n", "\r\n") + "# " + strings.ReplaceAll(block, "\n", "\n# ")
	if got, err := PEM([]byte(text)); err != nil || string(got) != text {
		t.Errorf("%q, %v", got, err)
	}
}

func TestErrorsNameTheCauseAndNoSecret(t *testing.T) {
	for _, r := range []struct {
		read       func([]byte) ([]byte, error)
		text, want string
	}{
		{PEM, "\n" + block[:100], "line 2: the PEM block has no matching END"},
		{PEM, strings.ReplaceAll(block, "-----", "——-"), "five plain dashes"},
		{PEM, strings.Replace(block, "a2V5", "a…", 1), "not base64"},
		{PEM, strings.ReplaceAll(block, "PRIVATE", "ENCRYPTED PRIVATE"), "encrypted"},
		{PEM, base64.StdEncoding.EncodeToString([]byte(block)), "base64 -d"},
		{PEM, "\x30\x03\x02\x01\x01", "DER"},
		{Decode, "\xff\xfea\x00b", "cut off"},
		{Decode, "\xff\xfe\x00\x00a\x00\x00\x00", "UTF-32"},
		{Decode, "\n<!DOCTYPE html>", "a web page"},
		{JSON, "{\n“a”: 1}", "line 2: not JSON: a curly quotation mark"},
		{JSON, "{\"a\":\u00a01}", "a no-break space"},
		{JSON, "{\"a\": 1}\n\u200b", "line 2: not JSON: an invisible character"},
		{JSON, `{"a": `, "cut off"},
		{JSON, `{"a": "“`, "cut off"},
		{JSON, "", "empty"},
	} {
		if _, err := r.read([]byte(r.text)); err == nil || !strings.Contains(err.Error(), r.want) || strings.Contains(err.Error(), "a2V5") {
			t.Errorf("got %v, want %s", err, r.want)
		}
	}
}

func TestUTF16WithoutAMarkIsRefused(t *testing.T) {
	for encoding, text := range resaved.Unmarked("#!/bin/sh\n") {
		file := resaved.File(t, text)
		_, asText := ReadFile(file, Decode)
		_, asPEM := ReadFile(file, PEM)
		_, asSecret := ReadSecret(file)
		want := file + ": line 1: the file looks like UTF-16 without a byte order mark; convert it with iconv -f " + encoding + " -t UTF-8"
		for i, err := range []error{asText, asPEM, asSecret, CheckScript(file)} {
			if err == nil || err.Error() != want {
				t.Errorf("reader %d: got %v, want %s", i, err, want)
			}
		}
	}
}
