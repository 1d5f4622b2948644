package keyring

import (
	"bytes"
	"context"
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"slices"

	"k8s.io/client-go/util/keyutil"

	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/templates"
)

// The files of the keys for service account tokens. Kubernetes signs with the first private key,
// and accepts all public keys.
const (
	SigningPath = templates.PKIDir + "/" + pki.SAKey
	PublicPath  = templates.PKIDir + "/" + pki.SAPub
)

// Tokens are the keys that sign the tokens of service accounts.
var Tokens = Kind{
	Read: func(ctx context.Context, h FileReader) (Ring, error) {
		private, err := h.ReadFile(ctx, SigningPath)
		if err != nil {
			return Ring{}, err
		}
		public, err := h.ReadFile(ctx, PublicPath)
		if err != nil {
			return Ring{}, err
		}
		return parseTokens(private, public)
	},
	Files: func(r Ring) []templates.File {
		public := r.frame
		for _, k := range r.Keys() {
			public += k.accepts
		}
		return []templates.File{
			{Path: SigningPath, Mode: 0o600, Secret: true, Content: []byte(r.Current.signs + r.Next.signs)},
			{Path: PublicPath, Mode: 0o644, Content: []byte(public)},
		}
	},
	New: func(current Key) (Key, error) {
		private, err := pki.NextSAKey([]byte(current.signs))
		if err != nil {
			return Key{}, err
		}
		return signingKey(private)
	},
}

// TokensOf returns the ring in a CA set.
func TokensOf(set *pki.CASet) (Ring, error) {
	files := map[string][]byte{}
	for _, f := range set.Files() {
		files[f.Path] = f.Content
	}
	return parseTokens(files[SigningPath], files[PublicPath])
}

// TokensUnsettled tells from the public file alone whether a rotation is unfinished.
func TokensUnsettled(public []byte) bool {
	_, noted := pki.FirstSAKeyNote(public)
	return noted && bytes.Count(public, []byte("-----BEGIN ")) > 1
}

var errNoPair = errors.New(SigningPath + " and " + PublicPath + " are not a pair of keys")

func parseTokens(private, public []byte) (r Ring, _ error) {
	verifiers, err := keyutil.ParsePublicKeysPEM(public)
	if err != nil {
		return r, errNoPair
	}
	var accepted, signing []Key
	for _, verifier := range verifiers {
		k, err := publicKey(verifier)
		if err != nil {
			return r, err
		}
		accepted = append(accepted, k)
	}
	for block, rest := pem.Decode(private); block != nil; block, rest = pem.Decode(rest) {
		if k, err := signingKey(pem.EncodeToMemory(block)); err == nil { // OpenSSL also writes EC PARAMETERS
			signing = append(signing, k)
		}
	}
	if len(signing) == 0 || !slices.ContainsFunc(accepted, signing[0].Is) {
		return r, errNoPair
	}
	r.Current = signing[0]
	// After a crash between the two files, the next key is not accepted yet.
	if len(signing) > 1 && !signing[1].Is(r.Current) && slices.ContainsFunc(accepted, signing[1].Is) {
		r.Next = signing[1]
	}
	r.frame, r.rotated = pki.FirstSAKeyNote(public)
	return r.WithFormer(accepted...), nil
}

func signingKey(private []byte) (Key, error) {
	parsed, err := keyutil.ParsePrivateKeyPEM(private)
	signer, signs := parsed.(crypto.Signer)
	if err != nil || !signs {
		return Key{}, errNoPair
	}
	k, err := publicKey(signer.Public())
	k.signs = string(private)
	return k, err
}

// publicKey has the ID that tokens carry as "kid" (keyIDFromPublicKey in pkg/serviceaccount).
func publicKey(public crypto.PublicKey) (Key, error) {
	der, err := x509.MarshalPKIXPublicKey(public)
	sum := sha256.Sum256(der)
	return Key{ID: base64.RawURLEncoding.EncodeToString(sum[:]), accepts: string(pem.EncodeToMemory(&pem.Block{Type: keyutil.PublicKeyBlockType, Bytes: der}))}, err
}
