package signature

import (
	"strings"
	"testing"
	"time"

	"github.com/ProtonMail/go-crypto/openpgp/packet"
)

func TestUpstreamHasRuncsSigningKeys(t *testing.T) {
	for _, id := range []uint64{0x2897FAD2B7E9446F, 0x17DE5ECB75A1100E, 0x49524C6F9F638F1A} {
		if len(Upstream().Keys().KeysByIdUsage(id, packet.KeyFlagSign)) != 1 {
			t.Errorf("no signing key %X", id)
		}
	}
}

// runc v1.6.1 still ships a copy of one key that expired in July 2026.
func TestNoKeyOfRuncHadExpiredAtItsLastRelease(t *testing.T) {
	for _, key := range Upstream().Keys() {
		binding, _ := key.PrimarySelfSignature()
		if err := validAt(key.PrimaryKey, binding, time.Date(2026, 12, 17, 0, 0, 0, 0, time.UTC)); err != nil {
			t.Errorf("%s: %v", keyName(key), err)
		}
	}
}

func TestParseReadsAMixWithCRLF(t *testing.T) {
	got := must(Parse([]byte(strings.ReplaceAll(runcKeyring+fulcio+sample("gpg-expired.asc")+"end", "\n", "\r\n"))))
	if len(got.authorities) != 2 || len(got.keys) != 4 {
		t.Errorf("got %d CAs and %d keys, want 2 and 4", len(got.authorities), len(got.keys))
	}
}

func TestParseRejects(t *testing.T) {
	parse := func(data string) error {
		_, err := Parse([]byte(data))
		return err
	}
	outcomes{
		"empty":           {parse(""), "found no"},
		"only text":       {parse("hello"), "found no"},
		"private key":     {parse(fulcio + "-----BEGIN EC PRIVATE KEY-----\n"), "block 3: it is a private key"},
		"private PGP key": {parse("-----BEGIN PGP PRIVATE KEY BLOCK-----\n"), "private key"},
		"not a CA":        {parse(sample("image.pem")), "not a CA"},
		"truncated PEM":   {parse(sample("image.pem")[:200] + fulcio), "invalid certificate"},
		"truncated key":   {parse(sample("gpg-expired.asc")[:200]), "invalid PGP key"},
		"a signature":     {parse(sample("gpg.signed")), "expected CERTIFICATE"},
	}.check(t)
}
