package status

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/report/status/read"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestExpiredCertificatesError(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	at := time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)
	err := expiredCertificatesError([]expiredCertificates{{"cp-1", []facts.Expiry{{File: essentialCertificates[1], NotAfter: at}, {File: essentialCertificates[0], NotAfter: at}}}, {"cp-3", []facts.Expiry{{File: essentialCertificates[3], NotAfter: at}}}}, c.Workers())
	for _, want := range []string{
		"expired on cp-1, cp-3", "cp-1: /etc/kubernetes/pki/etcd/peer.crt since 2026-11-23 12:00:00Z, and 1 more", "cp-3: /etc/kubernetes/pki/apiserver.crt since", "--lost w-1",
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q is not in: %v", want, err)
		}
	}
	for _, file := range essentialCertificates {
		if !slices.Contains(read.ExpiryFiles, file) {
			t.Errorf("the host probe does not read %s", file)
		}
	}
}
