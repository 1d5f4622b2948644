package debs

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/clearsign"
	pgperrors "github.com/ProtonMail/go-crypto/openpgp/errors"
	"github.com/ProtonMail/go-crypto/openpgp/packet"

	"github.com/ha-install/ha-install/provision/software/distribution"
)

// release is the content of an InRelease file.
type release struct {
	signer string
	sums   []string // sum, size and name of each file
	byHash bool     // the archive also serves indexes under their sums
}

// readRelease checks an InRelease file. It ignores text outside the signed message.
func readRelease(text []byte, suite string, o distribution.Options, now time.Time) (r release, err error) {
	block, _ := clearsign.Decode(text)
	if block != nil {
		text = block.Plaintext
	}
	if !o.SkipSignatures {
		if r.signer, err = verify(block, o.Keys, now); err != nil {
			return r, fmt.Errorf("%w: %w\nwhy: the server changed the file, or the archive's key is newer than this ha-install", distribution.ErrSignature, err)
		}
	}
	var codename, alias, until, sums, byHash string
	fields := map[string]*string{"Codename": &codename, "Suite": &alias, "Valid-Until": &until, "SHA256": &sums, "Acquire-By-Hash": &byHash}
	if err := readParagraphs(bytes.NewReader(text), fields, func() {}); err != nil {
		return r, err
	}
	// Debian writes "-updates" in Codename, Ubuntu only in Suite.
	if strings.HasPrefix(alias, codename+"-") {
		codename = alias
	}
	if codename != suite {
		return r, fmt.Errorf("it describes %q, not %s\nwhy: the server sent another file; check the mirror", codename, suite)
	}
	r.sums, r.byHash = strings.Fields(sums), byHash == "yes"
	return r, checkExpiry(until, now)
}

// verify returns the first valid signer. It tries the signatures one by one, because the
// library stops at the first known key even if that key has expired.
func verify(block *clearsign.Block, keys openpgp.EntityList, now time.Time) (string, error) {
	if block == nil {
		return "", distribution.ErrUnsigned
	}
	config := &packet.Config{Time: func() time.Time { return now }}
	reason := pgperrors.ErrUnknownIssuer
	signatures := packet.NewOpaqueReader(block.ArmoredSignature.Body)
	for {
		next, err := signatures.Next()
		if err != nil {
			return "", reason
		}
		var signature bytes.Buffer
		if err := next.Serialize(&signature); err != nil {
			return "", err
		}
		key, err := openpgp.CheckDetachedSignature(keys, bytes.NewReader(block.Bytes), &signature, config)
		switch {
		case err == nil:
			return describeKey(key), nil
		case key != nil:
			reason = fmt.Errorf("%s: %w", describeKey(key), err)
		case !errors.Is(err, pgperrors.ErrUnknownIssuer):
			reason = err
		}
	}
}

func describeKey(key *openpgp.Entity) string {
	text := fmt.Sprintf("key %X", key.PrimaryKey.Fingerprint)
	if id := key.PrimaryIdentity(); id != nil {
		return id.Name + ", " + text
	}
	return text
}

func checkExpiry(until string, now time.Time) error {
	if until == "" {
		return nil
	}
	for _, zone := range []string{"-0700", "MST"} {
		end, err := time.Parse("Mon, 2 Jan 2006 15:04:05 "+zone, until)
		if err != nil {
			continue
		}
		if now.After(end) {
			return fmt.Errorf("it expired on %s\nwhy: an old index may hide security updates; update the mirror, or correct this machine's clock", until)
		}
		return nil
	}
	return fmt.Errorf("invalid Valid-Until %q", until)
}

func (r release) lookUp(name string) (sum string, size int64, ok bool) {
	i := slices.Index(r.sums, name)
	if i < 2 {
		return "", 0, false
	}
	size, err := strconv.ParseInt(r.sums[i-1], 10, 64)
	return r.sums[i-2], size, err == nil && validSum.MatchString(r.sums[i-2])
}
