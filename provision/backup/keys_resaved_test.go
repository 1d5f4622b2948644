package backup

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/resaved"
)

func TestBothKindsOfKeyFiles(t *testing.T) {
	classic, err := age.GenerateX25519Identity() //nolint:staticcheck // age-keygen made these before 1.4
	if err != nil {
		t.Fatal(err)
	}
	hybrid, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	for secret, public := range map[string]string{classic.String(): classic.Recipient().String(), hybrid.String(): hybrid.Recipient().String()} {
		wantResavedKeysRead(t, secret, public)
		wantSealOpened(t, secret, public)
	}
}

func wantSealOpened(t *testing.T, secret, public string) {
	t.Helper()
	s, badRecipient := SealFor([]string{public}, "", "")
	by, badIdentity := LoadIdentities(resaved.File(t, secret), "")
	var sealed strings.Builder
	if err := errors.Join(badRecipient, badIdentity, seal(&sealed, []templates.File{{Path: "/key", Content: []byte("text")}}, s, time.Now())); err != nil {
		t.Fatal(err)
	}
	if files, err := OpenKeys(resaved.File(t, sealed.String()), by); err != nil || string(files["/key"]) != "text" {
		t.Errorf("%.10s: %q, %v", public, files, err)
	}
}

func wantResavedKeysRead(t *testing.T, secret, public string) {
	t.Helper()
	for form, text := range resaved.Pasted("# a key\n" + secret + "\n") {
		if got, err := LoadIdentities(resaved.File(t, text), ""); err != nil || len(got) != 1 || fmt.Sprint(got[0]) != secret {
			t.Errorf("identity, %s: %v", form, err)
		}
	}
	for form, text := range resaved.Pasted(public + "\n") {
		if got, err := SealFor(nil, resaved.File(t, text), ""); err != nil || !slices.Equal(got.names, []string{public}) {
			t.Errorf("recipient, %s: %v", form, err)
		}
	}
	for text, want := range map[string]string{public: "a public key", "“" + secret + "”": "curly", secret[:40] + "\n" + secret[40:]: "one complete age-keygen key"} {
		if _, err := LoadIdentities(resaved.File(t, text), ""); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), secret[20:30]) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestResavedPassphraseOpensOldAndNewBackups(t *testing.T) {
	const phrase = "correct\rhorse "
	for form, text := range resaved.Encoded(phrase + "\n") {
		file := resaved.File(t, text)
		if got, err := readPassphrase(file); err != nil || got[0] != phrase {
			t.Errorf("%s seals with %q, %v", form, got, err)
		}
		openers, err := LoadIdentities("", file)
		if err != nil {
			t.Fatal(err)
		}
		raw, _, _ := strings.Cut(text, "\n")
		for _, sealedWith := range []string{phrase, strings.TrimSpace(phrase), strings.TrimSuffix(raw, "\r")} {
			if _, err := age.Decrypt(cheaplySealed(t, sealedWith), openers...); err != nil {
				t.Errorf("%s does not open what %q sealed: %v", form, sealedWith, err)
			}
		}
	}
}

// Each phrase is what 6f389c4d made of the file, and sealed with.
func TestPassphraseThatOpenedABackupStillOpensIt(t *testing.T) {
	for _, r := range []struct{ name, file, phrase, unfit string }{
		{"empty lines follow", "pass\r\n\r\n", "pass", ""},
		{"only one CR ends a line", "pass\r\r\n", "pass\r", ""},
		{"two marks", "\ufeff\ufeffpass\n", "pass", ""},
		{"Latin-1", "M\xfcller\n", "M\xfcller", ""},
		{"Latin-1 after a mark", "\ufeffM\xfcller\n", "M\xfcller", ""},
		{"random bytes with a zero", "a\x00\x9c\x01\xff", "a\x00\x9c\x01\xff", ""},
		{"UTF-16 with a surrogate pair", "\xff\xfea\x00\x3d\xd8\x11\xdd\r\x00\n\x00", "a\U0001f511", ""},
		{"UTF-16 with stray surrogates", "\xfe\xff\x00a\xdc\x00\xdc\x01\x00b", "a\ufffd\ufffdb", ""},
		{"no mark, and never taken for UTF-16", "\xfc\x00b\x00\n\x00", "\xfc\x00b\x00", ""},
		{"no mark, little-endian", "a\x00b\x00\xfc\x00 \x00\r\x00\n\x00", "abü ", "iconv -f UTF-16LE"},
		{"no mark, big-endian", "\x00a\x00b\x00\xfc\x00\n\x00c", "abü", "iconv -f UTF-16BE"},
		{"no mark, and a space pasted since", "a\x00b\x00 \x00", "ab", "iconv -f UTF-16LE"},
		{"no mark, sealed as raw bytes", "a\x00b\x00\n\x00", "a\x00b\x00", "iconv -f UTF-16LE"},
	} {
		file := resaved.File(t, r.file)
		openers, err := LoadIdentities("", file)
		if err == nil {
			_, err = age.Decrypt(cheaplySealed(t, r.phrase), openers...)
		}
		if err != nil {
			t.Errorf("%s: %v", r.name, err)
		}
		if _, err := SealFor(nil, "", file); (err == nil) != (r.unfit == "") || !strings.Contains(fmt.Sprint(err), r.unfit) {
			t.Errorf("%s: sealing gives %v, want %q", r.name, err, r.unfit)
		}
	}
}

func cheaplySealed(t *testing.T, phrase string) *bytes.Buffer {
	t.Helper()
	r, err := age.NewScryptRecipient(phrase)
	if err != nil {
		t.Fatal(err)
	}
	r.SetWorkFactor(1)
	var sealed bytes.Buffer
	w, err := age.Encrypt(&sealed, r)
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	return &sealed
}
