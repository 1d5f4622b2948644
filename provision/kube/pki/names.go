package pki

import (
	"crypto/x509"
	"encoding/pem"
	"net"
	"slices"
)

// WithNames has the CA that issued the first certificate in content sign it again, with the names and
// addresses in add, and without those in drop. Its key and its lifetime stay, so one rename puts it
// into use. It returns nil if nothing would change.
func (s *CASet) WithNames(content []byte, add, drop []string) ([]byte, error) {
	leaf, err := firstCertificate(content)
	if err != nil {
		return nil, err
	}
	had := slices.Clone(leaf.DNSNames)
	for _, ip := range leaf.IPAddresses {
		had = append(had, ip.String())
	}
	names := slices.DeleteFunc(slices.Clone(had), func(name string) bool { return slices.ContainsFunc(drop, sameName(name)) })
	for _, name := range add {
		if !slices.ContainsFunc(names, sameName(name)) {
			names = append(names, name)
		}
	}
	if slices.Equal(names, had) {
		return nil, nil
	}
	all := s.authorities()
	i := slices.IndexFunc(all[:], func(a authority) bool { return signedBy(leaf, a.cert) })
	if i < 0 {
		return nil, ErrForeign
	}
	template := &x509.Certificate{
		RawSubject: leaf.RawSubject, URIs: leaf.URIs, NotBefore: leaf.NotBefore, NotAfter: leaf.NotAfter,
		KeyUsage: leaf.KeyUsage, ExtKeyUsage: leaf.ExtKeyUsage, BasicConstraintsValid: true,
	}
	for _, name := range names {
		if ip := net.ParseIP(name); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, name)
		}
	}
	issued, err := all[i].issue(template, leaf.PublicKey)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(issued)
	return withFirstCertificate(content, block), nil
}

// sameName knows that an IPv6 address has many spellings.
func sameName(a string) func(string) bool {
	return func(b string) bool { return a == b || net.ParseIP(a) != nil && net.ParseIP(a).Equal(net.ParseIP(b)) }
}
