package pki

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/go-multierror"
	"k8s.io/client-go/util/cert"
)

// LoadGiven is Load for a user's files. Each CA may be an intermediate, with its chain in the same
// file. If there are only ca.crt and ca.key, the other files are those of rest.
func LoadGiven(read func(name string) ([]byte, error), rest func() (*CASet, error), now time.Time) (*CASet, error) {
	files, err := readGiven(read, Names)
	if err != nil {
		return nil, err
	}
	if onlyClusterCA(files) {
		others, err := rest()
		if err != nil {
			return nil, err
		}
		files = over(others.files, files)
	}
	return Load(readerOf(files), now)
}

// readGiven returns those of the named files that exist, as the masters get them.
func readGiven(read func(name string) ([]byte, error), names []string) (map[string][]byte, error) {
	files := map[string][]byte{}
	var all *multierror.Error
	for _, name := range names {
		if content, err := read(name); err == nil {
			files[name] = content
		} else if !errors.Is(err, fs.ErrNotExist) {
			all = multierror.Append(all, fmt.Errorf("read %s: %w", name, err))
		}
	}
	all = multierror.Append(all, checkNotAboveCluster(files)...)
	for _, ca := range authorityFiles {
		anchor, err := anchorOf(files[ca.cert], files[ca.key], trials[ca.cert])
		if err != nil {
			all = multierror.Append(all, fmt.Errorf("%s: %w", ca.cert, err))
		} else if anchor != nil {
			files[ca.cert] = anchor
		}
	}
	return files, all.ErrorOrNil()
}

func onlyClusterCA(files map[string][]byte) bool { return len(files) == 2 && has(files, CACert, CAKey) }

// over returns the files of both, and prefers those of top.
func over(base, top map[string][]byte) map[string][]byte {
	all := maps.Clone(base)
	maps.Copy(all, top)
	return all
}

func readerOf(files map[string][]byte) func(string) ([]byte, error) {
	return func(name string) ([]byte, error) {
		if content, ok := files[name]; ok {
			return content, nil
		}
		return nil, fs.ErrNotExist
	}
}

// anchorOf returns what the cluster trusts in place of an intermediate CA's file. It returns nil
// for any other file, whose faults check reports.
func anchorOf(file, keyFile []byte, t trial) ([]byte, error) {
	certs, _ := cert.ParseCertsPEM(file)
	key, err := parseKey(keyFile)
	if err != nil {
		return nil, nil //nolint:nilerr // check reports it
	}
	i := slices.IndexFunc(certs, func(c *x509.Certificate) bool { return samePublic(c.PublicKey, key.Public()) })
	if i < 0 || selfSigned(certs[i]) {
		return nil, nil
	}
	own := authority{cert: certs[i], key: key}
	if err := checkAuthority(own.cert, time.Time{}); err != nil {
		return nil, err
	}
	if err := own.try(t); err != nil {
		return nil, err
	}
	top, others := withoutChain(own.cert, slices.Delete(certs, i, i+1))
	if len(others) > 0 && !selfSigned(top) { // one of them may be the root
		return nil, fmt.Errorf("its chain has a gap: the file has %q, but not %q, which issued %q; add that certificate, or keep only the CA's own",
			others[0].Subject.String(), top.Issuer.String(), top.Subject.String())
	}
	anchor, err := own.selfSign()
	for _, c := range others {
		anchor = append(anchor, certPEM(c.Raw)...)
	}
	return anchor, err
}

// withoutChain removes the issuers of c from certs, and returns the topmost of them, or c.
func withoutChain(c *x509.Certificate, certs []*x509.Certificate) (top *x509.Certificate, others []*x509.Certificate) {
	i := slices.IndexFunc(certs, func(issuer *x509.Certificate) bool { return issuedBy(c, issuer) })
	if i < 0 {
		return c, certs
	}
	issuer := certs[i]
	return withoutChain(issuer, slices.Delete(certs, i, i+1))
}

// issuedBy accepts a signature that is too weak to check, as in the upper links of an old chain.
func issuedBy(c, issuer *x509.Certificate) bool {
	if !bytes.Equal(c.RawIssuer, issuer.RawSubject) {
		return false
	}
	err := issuer.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature)
	return err == nil || errors.As(err, new(x509.InsecureAlgorithmError))
}

// selfSign copies an intermediate's certificate, with its name, key, lifetime and constraints. What
// the key signs then verifies against both the copy and the company's chain.
//
// The cluster cannot trust the root: every other CA beneath it could then issue logins. Nor can it
// trust the intermediate's own certificate: OpenSSL wants a chain to end in a self-signed one, so
// HAProxy and the clients in Python or Node.js would reject the API servers.
func (a authority) selfSign() ([]byte, error) {
	own := *a.cert
	own.SignatureAlgorithm, own.AuthorityKeyId = x509.UnknownSignatureAlgorithm, nil
	own.CRLDistributionPoints, own.OCSPServer, own.IssuingCertificateURL = nil, nil, nil // they are the issuer's
	// A rotation needs room for its bridge.
	if own.MaxPathLenZero {
		own.MaxPathLen, own.MaxPathLenZero = 1, false
	}
	// Without randomness every run makes the same file, which a saved plan depends on.
	der, err := x509.CreateCertificate(nil, &own, &own, a.key.Public(), a.key)
	if err != nil {
		return nil, fmt.Errorf("it cannot sign a copy of itself: %w", err)
	}
	return certPEM(der), nil
}

// checkNotAboveCluster rejects a CA that is in the chain of the cluster's. It would accept all the
// cluster's clients.
func checkNotAboveCluster(files map[string][]byte) (errs []error) {
	chain, _ := cert.ParseCertsPEM(files[CACert])
	for _, ca := range authorityFiles[1:] {
		other, err := firstCertificate(files[ca.cert])
		if err == nil && slices.ContainsFunc(chain, func(c *x509.Certificate) bool { return !selfSigned(c) && issuedBy(c, other) }) {
			errs = append(errs, fmt.Errorf("%s is in the chain of %s, so it would accept every client of the cluster; give it a CA of its own, or keep only %s and %s",
				ca.cert, CACert, CACert, CAKey))
		}
	}
	return errs
}

// TrustedIssuers returns the files that hold an intermediate CA together with its issuer. Every
// other CA of that issuer can log in there.
func (s *CASet) TrustedIssuers() (files []string) {
	for i, a := range s.authorities() {
		name := authorityFiles[i].cert
		all, _ := cert.ParseCertsPEM(s.files[name])
		if top, _ := withoutChain(a.cert, all[1:]); top != a.cert {
			files = append(files, name)
		}
	}
	return files
}
