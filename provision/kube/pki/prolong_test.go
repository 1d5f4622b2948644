package pki

import (
	"bytes"
	"crypto/tls"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestProlongingChangesOnlyTheTimes(t *testing.T) {
	r := rotations(t)["generated"]
	chain, key, err := r.ClientCertificate(today, "system:node:cp-1", []string{"system:nodes"}, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	content, later := slices.Concat(chain, key), today.Add(2*time.Hour)
	if _, err := sets[0].Prolong(content, later, time.Hour); !errors.Is(err, ErrForeign) {
		t.Errorf("by another CA: %v", err)
	}
	prolonged, err := r.Next.Prolong(content, later, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := tls.X509KeyPair(prolonged, prolonged)
	if err != nil {
		t.Fatal(err)
	}
	old, _ := firstCertificate(chain)
	if c := pair.Leaf; !bytes.Equal(c.RawSubject, old.RawSubject) || !slices.Equal(c.ExtKeyUsage, old.ExtKeyUsage) || c.IsCA ||
		!signedBy(c, r.Next.ca.cert) || !c.NotAfter.Equal(later.Add(time.Hour)) || c.SerialNumber.Cmp(old.SerialNumber) == 0 {
		t.Errorf("%s, until %s", c.Subject, c.NotAfter)
	}
	if rest := content[len(certPEM(old.Raw)):]; !bytes.Equal(prolonged[len(certPEM(pair.Leaf.Raw)):], rest) {
		t.Error("the bridge and the key have changed")
	}
}

func TestProlongingAtTheEdgesOfTheCA(t *testing.T) {
	const year = 365 * 24 * time.Hour
	set := sets[0]
	end := set.ca.cert.NotAfter
	for name, row := range map[string]struct {
		issued, now time.Time
		until       time.Time // zero if it is not prolonged
		err         string
	}{
		"it never outlives the CA":       {issued: end.Add(-year - time.Hour), now: end.Add(-24 * time.Hour), until: end},
		"it ends with the CA already":    {issued: end.Add(-48 * time.Hour), now: end.Add(-24 * time.Hour)},
		"a clock that was ahead made it": {issued: today.Add(year), now: today, until: today.Add(year)},
		"the CA has expired":             {issued: today, now: end.Add(time.Hour), err: "its CA is valid from"},
		"the clock is far behind":        {issued: today, now: time.Unix(0, 0), err: "the clock says 1970"},
	} {
		content, _, err := set.ClientCertificate(row.issued, "a", nil, year)
		if err != nil {
			t.Fatal(err)
		}
		var until time.Time
		prolonged, err := set.Prolong(content, row.now, year)
		if c, _ := firstCertificate(prolonged); c != nil {
			until = c.NotAfter
		}
		if !until.Equal(row.until) || (err == nil) != (row.err == "") || err != nil && !strings.Contains(err.Error(), row.err) {
			t.Errorf("%s: until %s, error %v", name, until, err)
		}
	}
}
