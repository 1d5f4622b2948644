package pki

import (
	"crypto"
	"encoding/base64"
	"encoding/pem"
	"regexp"

	"k8s.io/client-go/util/keyutil"
)

// A set's fingerprint includes the service accounts' public key, and names the cluster in markers and
// backups. So that it outlasts that key, sa.pub keeps the first key in a line that PEM parsers skip.
const firstSAKeyNote = "# ha-install knows this cluster by its first key. Keep this line; it grants nothing: "

var notedSAKey = regexp.MustCompile("(?m)^" + regexp.QuoteMeta(firstSAKeyNote) + `([A-Za-z0-9+/=]+)\r?$`)

// firstSAKey returns the DER of the key that a sa.pub has had first, and whether it is noted.
func firstSAKey(public []byte) (der []byte, noted bool) {
	if found := notedSAKey.FindSubmatch(public); found != nil {
		if der, err := base64.StdEncoding.DecodeString(string(found[1])); err == nil {
			return der, true
		}
	}
	if block, _ := pem.Decode(public); block != nil {
		der = block.Bytes
	}
	return der, false
}

// FirstSAKeyNote returns the line that a sa.pub must have once its keys change, and whether it has it.
func FirstSAKeyNote(public []byte) (line string, noted bool) {
	der, noted := firstSAKey(public)
	return firstSAKeyNote + base64.StdEncoding.EncodeToString(der) + "\n", noted
}

// acceptsAfterRotation reports whether a sa.pub with that line has the key, at any place.
func acceptsAfterRotation(public []byte, key crypto.PublicKey) bool {
	_, noted := firstSAKey(public)
	accepted, _ := keyutil.ParsePublicKeysPEM(public) // a file without keys accepts none
	for _, k := range accepted {
		if noted && samePublic(k, key) {
			return true
		}
	}
	return false
}

// NextSAKey makes a private key of the same kind and size as the given one, in PEM.
func NextSAKey(current []byte) ([]byte, error) {
	old, err := parseKey(current)
	if err != nil {
		return nil, err
	}
	_, key, err := newKeyLike(old.Public())
	return key, err
}
