package signature

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/clearsign"
	"github.com/ProtonMail/go-crypto/openpgp/packet"
)

func TestClearSignedByGnuPG(t *testing.T) {
	verify := func(keys, message string) error {
		text, signer, err := must(Parse([]byte(keys))).ClearSigned([]byte(message))
		if err == nil && (string(text) != "sum  runc.amd64\n-dash" || !strings.HasPrefix(signer, "Test <test@example.com> (")) {
			t.Errorf("got %q by %q", text, signer)
		}
		return err
	}
	key, message := sample("gpg-extended.asc"), sample("gpg.signed")
	outcomes{
		"extended and expired later": {verify(key, message), ""},
		"unsigned text around":       {verify(key, "bad  runc.amd64\n"+message+"bad  runc.arm64\n"), ""},
		"CRLF":                       {verify(key, strings.ReplaceAll(message, "\n", "\r\n")), ""},
		"subkey expired before":      {verify(sample("gpg-expired.asc"), message), "expired on 2020-01-11, before it signed on 2020-02-01"},
		"changed":                    {verify(key, strings.Replace(message, "sum", "bad", 1)), "does not match"},
		"unknown key":                {verify(runcKeyring, message), must(Parse([]byte(key))).keys[0].Subkeys[0].PublicKey.KeyIdString() + " is not trusted"},
		"unsigned":                   {verify(key, "sum  runc.amd64\n"), "found no"},
	}.check(t)
}

func TestPrimaryKeyValidity(t *testing.T) {
	const daySeconds = 24 * 60 * 60
	on := func(day int64) *packet.Config {
		return &packet.Config{Algorithm: packet.PubKeyAlgoEdDSA, KeyLifetimeSecs: 10 * daySeconds, Time: func() time.Time { return time.Unix((day-1)*daySeconds, 0) }}
	}
	key := must(openpgp.NewEntity("Test", "", "", on(10)))
	verify := func(config *packet.Config) error {
		var message bytes.Buffer
		w := must(clearsign.Encode(&message, key.PrivateKey, config))
		must(w.Write([]byte("text")))
		closed := w.Close()
		_, _, err := (&Trust{keys: openpgp.EntityList{key}}).ClearSigned(message.Bytes())
		return errors.Join(closed, err)
	}
	brief := on(15)
	brief.SigLifetimeSecs = daySeconds
	outcomes{
		"while valid":       {verify(on(15)), ""},
		"before creation":   {verify(on(5)), "created on 1970-01-10"},
		"after expiry":      {verify(on(25)), key.PrimaryKey.KeyIdString() + "): expired on 1970-01-20"},
		"expired signature": {verify(brief), "the signature expired on 1970-01-16"},
	}.check(t)
	if err := key.RevokeKey(packet.NoReason, "", on(18)); err != nil {
		t.Fatal(err)
	}
	outcomes{"revoked later": {verify(on(15)), "revoked"}}.check(t)
}
