package pki

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/client-go/util/cert"
	"k8s.io/client-go/util/keyutil"
)

// Rotation replaces the three CAs of a set. The service accounts' key stays, so their tokens
// remain valid. Printing it never reveals its keys.
//
// Each old CA signs its successor's public key: that certificate is the bridge. A certificate of
// a new CA that is followed by the bridge verifies against either CA. So all certificates are
// replaced first, in any order, and all trust afterwards, in any order.
type Rotation struct {
	Next *CASet
	// Finishing is set once the old CAs may have lost their trust.
	Finishing   bool
	successions []succession // the cluster's CA first
}

// succession is one CA and its successor.
type succession struct {
	name        string // of the certificate's file
	old, bridge *x509.Certificate
	next        authority
}

// NewRotation makes new CAs for old. given, unless nil, reads the user's own, as for LoadGiven:
// the six files, or the two of the cluster's CA.
func NewRotation(old *CASet, given func(name string) ([]byte, error), now time.Time) (*Rotation, error) {
	files := map[string][]byte{SAKey: old.files[SAKey], SAPub: old.files[SAPub]}
	var own map[string][]byte
	if given != nil {
		var err error
		if own, err = readGiven(given, slices.DeleteFunc(slices.Clone(Names), func(name string) bool { return has(files, name) })); err != nil {
			return nil, err
		}
	}
	if given == nil || onlyClusterCA(own) {
		// OpenSSL confuses two CAs of one name if the old one has no key identifier.
		if err := newAuthorities(files, now.UTC().Format("-20060102-150405"), now); err != nil {
			return nil, err
		}
	}
	next, err := Load(readerOf(over(files, own)), now)
	if missing, ok := errors.AsType[*MissingError](err); ok {
		return nil, fmt.Errorf("the new CAs lack %s", strings.Join(missing.Missing, ", "))
	}
	if err != nil {
		return nil, err
	}
	r := &Rotation{Next: next}
	for i, files := range authorityFiles {
		s := succession{name: files.cert, old: old.authorities()[i].cert, next: next.authorities()[i]}
		if s.bridge, err = newBridge(old.authorities()[i], s.next.cert); err != nil {
			return nil, fmt.Errorf("%s: %w", files.cert, err)
		}
		r.successions = append(r.successions, s)
	}
	return r, nil
}

// newBridge has old sign next. It lasts as long as next, so it never shows as expiring.
func newBridge(old authority, next *x509.Certificate) (*x509.Certificate, error) {
	switch {
	case samePublic(old.cert.PublicKey, next.PublicKey):
		return nil, errors.New("the new CA has the key of the current one")
	case old.cert.MaxPathLenZero:
		return nil, errors.New("the current CA may not sign its successor: its path length is limited to 0")
	case bytes.Equal(old.cert.RawSubject, next.RawSubject) && (len(old.cert.SubjectKeyId) == 0 || len(next.SubjectKeyId) == 0):
		return nil, errors.New("both CAs have the same name, and no key identifiers that tell them apart; give the new one another name")
	}
	bridge := &x509.Certificate{
		RawSubject: next.RawSubject, SubjectKeyId: next.SubjectKeyId, AuthorityKeyId: old.cert.SubjectKeyId,
		NotBefore: next.NotBefore, NotAfter: next.NotAfter,
		KeyUsage: x509.KeyUsageCertSign, BasicConstraintsValid: true, IsCA: true,
	}
	signed, err := old.issue(bridge, next.PublicKey)
	if err != nil {
		return nil, err
	}
	return firstCertificate(signed)
}

func firstCertificate(text []byte) (*x509.Certificate, error) {
	chain, err := cert.ParseCertsPEM(text)
	if err != nil {
		return nil, err
	}
	return chain[0], nil
}

// OldCAPEM is the certificate of the cluster's old CA.
func (r *Rotation) OldCAPEM() []byte { return certPEM(r.successions[0].old.Raw) }

// Trust returns the cluster CAs that clients trust: both, or the new one when finishing.
func (r *Rotation) Trust() []byte {
	if r.Finishing {
		return r.Next.CAPEM()
	}
	return slices.Concat(r.OldCAPEM(), certPEM(r.successions[0].next.cert.Raw))
}

// WithoutOld removes the old CAs from a PEM bundle, and reports whether it had any.
func (r *Rotation) WithoutOld(bundle []byte) (rest []byte, had bool) {
	all, _ := cert.ParseCertsPEM(bundle) // a bundle without certificates has no old CA
	for _, c := range all {
		if slices.ContainsFunc(r.successions, func(s succession) bool { return s.old.Equal(c) }) {
			had = true
		} else {
			rest = append(rest, certPEM(c.Raw)...)
		}
	}
	return rest, had
}

// TrustsNext reports whether a PEM bundle has the cluster's new CA.
func (r *Rotation) TrustsNext(bundle []byte) bool {
	all, _ := cert.ParseCertsPEM(bundle)
	return slices.ContainsFunc(all, r.successions[0].next.cert.Equal)
}

// LeadsTo reports whether a user's ca.crt is that of the cluster's new CA.
func (r *Rotation) LeadsTo(given []byte) bool {
	all, _ := cert.ParseCertsPEM(given)
	return slices.ContainsFunc(all, func(c *x509.Certificate) bool { return samePublic(c.PublicKey, r.successions[0].next.cert.PublicKey) })
}

// ClientCertificate is that of the new set, followed by the bridge.
func (r *Rotation) ClientCertificate(now time.Time, cn string, orgs []string, ttl time.Duration) (chain, key []byte, err error) {
	chain, key, err = r.Next.ClientCertificate(now, cn, orgs, ttl)
	return append(chain, certPEM(r.successions[0].bridge.Raw)...), key, err
}

// Reissue copies a certificate of an old CA: same names, usages, lifetime and kind of key. It also
// reissues a new certificate that does not match oldKey, as after a crash between two renames.
// Without oldKey, the certificate keeps its key. chain is nil if nothing is due.
func (r *Rotation) Reissue(oldChain, oldKey []byte, now time.Time) (chain, key []byte, err error) {
	leaf, err := firstCertificate(oldChain)
	if err != nil {
		return nil, nil, err
	}
	i := slices.IndexFunc(r.successions, func(s succession) bool {
		return signedBy(leaf, s.old) || oldKey != nil && signedBy(leaf, s.next.cert) && !hasKey(leaf, oldKey)
	})
	if i < 0 {
		return nil, nil, nil
	}
	s, public := r.successions[i], leaf.PublicKey
	if oldKey != nil {
		if public, key, err = newKeyLike(public); err != nil {
			return nil, nil, err
		}
	}
	template := &x509.Certificate{
		RawSubject: leaf.RawSubject, DNSNames: leaf.DNSNames, IPAddresses: leaf.IPAddresses, URIs: leaf.URIs,
		KeyUsage: leaf.KeyUsage, ExtKeyUsage: leaf.ExtKeyUsage, BasicConstraintsValid: true,
	}
	lifetime := leaf.NotAfter.Sub(leaf.NotBefore) - backdate
	if strings.HasPrefix(leaf.Subject.CommonName, nodeUser) && !slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageClientAuth) {
		lifetime = AsLongAsTheCA // see NodeCertificate
	}
	s.next.limit(template, now, lifetime)
	chain, err = s.next.issue(template, public)
	return append(chain, certPEM(s.bridge.Raw)...), key, err
}

// OfOldCA reports whether one of the old CAs has signed the first certificate of a chain. r may be nil.
func (r *Rotation) OfOldCA(chain []byte) bool {
	leaf, err := firstCertificate(chain)
	return r != nil && err == nil && slices.ContainsFunc(r.successions, func(s succession) bool { return signedBy(leaf, s.old) })
}

// WithBridge appends the bridge to a certificate that a new CA has issued without it. It returns nil if
// nothing is due.
func (r *Rotation) WithBridge(chain []byte) []byte {
	leaf, err := firstCertificate(chain)
	for _, s := range r.successions {
		if bridge := certPEM(s.bridge.Raw); err == nil && signedBy(leaf, s.next.cert) && !bytes.Contains(chain, bridge) {
			return slices.Concat(chain, bridge)
		}
	}
	return nil
}

// WithoutBridge removes the bridge to the cluster's old CA from a file that Reissue wrote, and
// reports whether it had one. Clients that know only the old CA reject what is left.
func (r *Rotation) WithoutBridge(content []byte) (rest []byte, had bool) {
	before, after, had := bytes.Cut(content, certPEM(r.successions[0].bridge.Raw))
	return slices.Concat(before, after), had
}

func signedBy(leaf, ca *x509.Certificate) bool {
	return bytes.Equal(leaf.RawIssuer, ca.RawSubject) && leaf.CheckSignatureFrom(ca) == nil
}

func hasKey(leaf *x509.Certificate, key []byte) bool {
	private, err := parseKey(key)
	return err == nil && samePublic(leaf.PublicKey, private.Public())
}

// newKeyLike keeps the algorithm, because a configured list of cipher suites may depend on it.
func newKeyLike(old crypto.PublicKey) (public crypto.PublicKey, key []byte, err error) {
	var private crypto.Signer
	switch old := old.(type) {
	case *rsa.PublicKey:
		private, err = rsa.GenerateKey(rand.Reader, old.N.BitLen())
	case *ecdsa.PublicKey:
		private, err = ecdsa.GenerateKey(old.Curve, rand.Reader)
	default:
		err = fmt.Errorf("a key of type %T is not supported", old)
	}
	if err != nil {
		return nil, nil, err
	}
	key, err = keyutil.MarshalPrivateKeyToPEM(private)
	return private.Public(), key, err
}

// storedRotation is a Rotation on a master: PEM, by the names of a set's files.
type storedRotation struct {
	Next      map[string]string `json:"next"`
	Old       map[string]string `json:"old"`
	Bridges   map[string]string `json:"bridges"`
	Finishing bool              `json:"finishing,omitempty"`
}

// Encode returns the rotation as JSON. It is a secret.
func (r *Rotation) Encode() ([]byte, error) {
	stored := storedRotation{Next: map[string]string{}, Old: map[string]string{}, Bridges: map[string]string{}, Finishing: r.Finishing}
	for name, content := range r.Next.files {
		stored.Next[name] = string(content)
	}
	for _, s := range r.successions {
		stored.Old[s.name], stored.Bridges[s.name] = string(certPEM(s.old.Raw)), string(certPEM(s.bridge.Raw))
	}
	return json.Marshal(stored)
}

// DecodeRotation reads what Encode wrote.
func DecodeRotation(data []byte) (*Rotation, error) {
	var stored storedRotation
	if json.Unmarshal(data, &stored) != nil { // its error may quote a key
		return nil, errors.New("it is not a CA rotation in JSON")
	}
	next, err := LoadAtAnyAge(func(name string) ([]byte, error) { return []byte(stored.Next[name]), nil })
	if err != nil {
		return nil, err
	}
	r := &Rotation{Next: next, Finishing: stored.Finishing}
	for i, files := range authorityFiles {
		s := succession{name: files.cert, next: next.authorities()[i]}
		if s.old, err = firstCertificate([]byte(stored.Old[s.name])); err == nil {
			s.bridge, err = firstCertificate([]byte(stored.Bridges[s.name]))
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s.name, err)
		}
		r.successions = append(r.successions, s)
	}
	return r, nil
}

// Format hides the keys from every verb, including %#v.
func (r Rotation) Format(f fmt.State, _ rune) { fmt.Fprint(f, "rotation to ", r.Next) }
