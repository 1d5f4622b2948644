package signature

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/armor"
	"github.com/ProtonMail/go-crypto/openpgp/clearsign"
	pgperrors "github.com/ProtonMail/go-crypto/openpgp/errors"
	"github.com/ProtonMail/go-crypto/openpgp/packet"
)

// ErrNotClearSigned means that a file has no signature at all.
var ErrNotClearSigned = errors.New("found no clear-signed PGP message")

// ClearSigned verifies the first clear-signed PGP message in data. It returns
// only the signed text, which may lack a final newline, and the signer as
// "NAME <EMAIL> (FINGERPRINT)". A key that expired after signing is accepted;
// a revoked key is not.
func (t *Trust) ClearSigned(data []byte) (text []byte, signer string, err error) {
	block, _ := clearsign.Decode(data)
	if block == nil {
		return nil, "", ErrNotClearSigned
	}
	if signer, err = verifyPGP(t.keys, block.Bytes, block.ArmoredSignature); err != nil {
		return nil, "", err
	}
	return block.Plaintext, signer, nil
}

// Detached verifies an armored signature of content, by the rules of ClearSigned.
func Detached(keys openpgp.EntityList, content, armored []byte) (signer string, err error) {
	block, err := armor.Decode(bytes.NewReader(armored))
	if err != nil {
		return "", errors.New("found no PGP signature")
	}
	return verifyPGP(keys, content, block)
}

func verifyPGP(keys openpgp.EntityList, content []byte, block *armor.Block) (signer string, err error) {
	packets, err := io.ReadAll(block.Body)
	if err != nil {
		return "", fmt.Errorf("invalid PGP signature: %w", err)
	}
	sig, key, err := openpgp.VerifyDetachedSignature(keys, bytes.NewReader(content), bytes.NewReader(packets), nil)
	switch {
	case errors.Is(err, pgperrors.ErrUnknownIssuer):
		return "", fmt.Errorf("PGP key %s is not trusted", claimedKey(packets))
	case key == nil:
		return "", fmt.Errorf("the signature of PGP key %s does not match the content: %w", claimedKey(packets), err)
	case sig.Hash.Size() < sha256.Size:
		err = fmt.Errorf("the signature uses the weak hash %s", sig.Hash)
	case err == nil, errors.Is(err, pgperrors.ErrKeyExpired), errors.Is(err, pgperrors.ErrSignatureExpired):
		// The library reports expiry last, so all else has passed. Setting its
		// clock to the signing time would reject a key that was extended later.
		err = validWhenSigned(key, sig)
	}
	if err != nil {
		return "", fmt.Errorf("PGP key %s: %w", keyName(key), err)
	}
	return keyName(key), nil
}

func validWhenSigned(key *openpgp.Entity, sig *packet.Signature) error {
	if end, over := expired(sig.CreationTime, sig.SigLifetimeSecs, time.Now()); over {
		return fmt.Errorf("the signature expired on %s", day(end))
	}
	for _, sub := range key.Subkeys {
		if sub.PublicKey.KeyId == *sig.IssuerKeyId {
			if err := validAt(sub.PublicKey, sub.Sig, sig.CreationTime); err != nil {
				return fmt.Errorf("subkey %s: %w", sub.PublicKey.KeyIdString(), err)
			}
		}
	}
	binding, _ := key.PrimarySelfSignature()
	return validAt(key.PrimaryKey, binding, sig.CreationTime)
}

func validAt(key *packet.PublicKey, binding *packet.Signature, signed time.Time) error {
	if signed.Before(key.CreationTime) {
		return fmt.Errorf("created on %s, after it signed on %s", day(key.CreationTime), day(signed))
	}
	end, over := expired(key.CreationTime, binding.KeyLifetimeSecs, signed)
	if !over {
		end, over = expired(binding.CreationTime, binding.SigLifetimeSecs, signed)
	}
	if over {
		return fmt.Errorf("expired on %s, before it signed on %s", day(end), day(signed))
	}
	return nil
}

func expired(start time.Time, seconds *uint32, at time.Time) (end time.Time, over bool) {
	if seconds == nil || *seconds == 0 {
		return time.Time{}, false
	}
	end = start.Add(time.Duration(*seconds) * time.Second)
	return end, at.After(end)
}

func day(t time.Time) string { return t.UTC().Format(time.DateOnly) }

func keyName(key *openpgp.Entity) string {
	if id := key.PrimaryIdentity(); id != nil {
		return fmt.Sprintf("%s (%X)", id.Name, key.PrimaryKey.Fingerprint)
	}
	return fmt.Sprintf("%X", key.PrimaryKey.Fingerprint)
}

// claimedKey returns the unverified key ID of the first signature.
func claimedKey(packets []byte) string {
	first, err := packet.Read(bytes.NewReader(packets))
	if sig, ok := first.(*packet.Signature); err == nil && ok && sig.IssuerKeyId != nil {
		return fmt.Sprintf("%016X", *sig.IssuerKeyId)
	}
	return "(no ID)"
}
