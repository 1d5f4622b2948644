package inputs

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"k8s.io/client-go/util/cert"

	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates"
)

// EgressFiles returns every node's files for spec.proxy and spec.registries.
func EgressFiles(s *session.Session) ([]templates.File, error) {
	var wrong []error
	e := readEgress(s, func(field string, err error, _ string) { wrong = append(wrong, fmt.Errorf("%s: %w", field, err)) })
	if len(wrong) > 0 {
		return nil, errors.Join(wrong...)
	}
	return templates.EgressFiles(s.Cluster, e)
}

// ProxyFor returns the proxy through which a node reaches a URL, with its login, or nil.
func ProxyFor(s *session.Session, to *url.URL) (_ *url.URL, err error) {
	var login string
	if file := s.Cluster.Spec.Proxy.CredentialsFile; file != "" {
		if login, err = readLogin(s.Path(file)); err != nil {
			return nil, fmt.Errorf("spec.proxy.credentialsFile: %w", err)
		}
	}
	return templates.ProxyFor(s.Cluster, login, to)
}

// readEgress reads the logins and CAs, and reports each file that it cannot use.
func readEgress(s *session.Session, report func(field string, err error, hint string)) templates.Egress {
	access := func(at, loginFile, caFile string) (a templates.Access) {
		const relative = "; a relative path starts at the inventory's directory"
		var err error
		if loginFile != "" {
			if a.Login, err = readLogin(s.Path(loginFile)); err != nil {
				report(at+".credentialsFile", err, "want USER:PASSWORD on the first line"+relative)
			}
		}
		if caFile != "" {
			if a.CA, err = readCertificates(s.Path(caFile)); err != nil {
				report(at+".caFile", err, "want certificates in PEM"+relative)
			}
		}
		return a
	}
	e := templates.Egress{Proxy: access("spec.proxy", s.Cluster.Spec.Proxy.CredentialsFile, ""), Registries: map[string]templates.Access{}}
	for i, r := range s.Cluster.Spec.Registries {
		e.Registries[r.Name] = access(fmt.Sprintf("spec.registries[%d]", i), r.CredentialsFile, r.CAFile)
	}
	return e
}

func readLogin(file string) (string, error) {
	login, err := usertext.ReadSecret(file)
	user, password, found := strings.Cut(login, ":")
	redact.AddLogin(user, password)
	if err == nil && (!found || user == "" || strings.HasPrefix(user, "{")) {
		err = fmt.Errorf("%s holds no login", file)
	}
	return login, err
}

// readCertificates drops all else in the file: a key must not reach the hosts.
func readCertificates(file string) ([]byte, error) {
	text, err := usertext.ReadFile(file, usertext.PEM)
	if err != nil {
		return nil, err
	}
	all, err := cert.ParseCertsPEM(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return cert.EncodeCertificates(all...)
}
