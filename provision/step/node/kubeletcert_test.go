package node

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
	"time"
)

func TestRule(t *testing.T) {
	now, day := time.Now(), 24*time.Hour
	for name, row := range map[string]struct {
		ServingCertRule
		issuer     string
		ours, want bool
	}{
		"apply signs a self-signed one":          {ServingCertRule{SelfSigned: true}, "w-1-ca@17", false, true},
		"apply leaves ours":                      {ServingCertRule{SelfSigned: true}, "kubernetes", true, false},
		"renew signs ours when it is due":        {ServingCertRule{Within: 30 * day}, "kubernetes", true, true},
		"renew signs a self-signed one when due": {ServingCertRule{Within: 30 * day}, "w-1-ca@17", false, true},
		"renew leaves what is not due":           {ServingCertRule{Within: day}, "w-1-ca@17", false, false},
		"the user's own stays, even if due":      {ServingCertRule{Within: 30 * day, SelfSigned: true}, "Corporate CA", false, false},
	} {
		c := &x509.Certificate{Issuer: pkix.Name{CommonName: row.issuer}, NotAfter: now.Add(10 * day)}
		if row.selects(c, row.ours, now) != row.want {
			t.Errorf("not true: %s", name)
		}
	}
}
