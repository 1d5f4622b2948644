package simulated

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestADamagedCertificateIsNamedBeforeItsComponentRestarts(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	const pki = kubehost.PKIDir + "/"
	for _, row := range []struct {
		host, file string
		keep       int    // bytes; a negative number deletes the file
		cause      string // empty if it is only a warning
	}{
		{"cp-2", pki + "front-proxy-client.crt", 0, "front-proxy-client.crt or its key is missing or damaged: ha-install certs renew"},
		{"cp-2", pki + "apiserver-kubelet-client.key", -1, "apiserver-kubelet-client.crt or its key is missing or damaged: ha-install certs renew"},
		{"cp-3", "/etc/kubernetes/scheduler.conf", 30, "scheduler.conf or its key is missing or damaged: ha-install certs renew"},
		{"cp-3", pki + "front-proxy-ca.crt", -1, "front-proxy-ca.crt is missing or damaged: ls"},
		{"w-1", certs.KubeletClient, 0, "kubelet-client-current.pem is damaged: ha-install certs renew"},
		{"cp-2", pki + "etcd/healthcheck-client.crt", 100, ""},
		{"cp-2", pki + "etcd/peer.key", 100, "peer.crt or its key is missing or damaged: ha-install certs renew"},
		{"w-1", pki + "ca.crt", 0, "pki/ca.crt is damaged: ls"},
		{"cp-1", certs.KubeletServer, 100, "kubelet.crt is damaged: ha-install apply"},
		{"cp-2", pki + "sa.key", 100, "sa.key is missing or damaged: ls"},
		{"cp-3", pki + "ca.key", -1, "pki/ca.key is missing or damaged: ls"},
		{"cp-3", pki + "etcd/ca.key", 0, ""},
	} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			if h := w.Host(row.host); row.keep < 0 {
				delete(h.Files, row.file)
			} else {
				h.Put(row.file, 0o600, string(h.Files[row.file].Content[:row.keep]))
			}
			ctx := w.Begin(t.Context(), nil)
			s := session.ConnectAsync(ctx, c, "", w.Dial)
			defer s.Close()
			st := status.Collect(ctx, s)
			switch {
			case row.cause == "":
				if st.State != quorum.Pass || !strings.Contains(fmt.Sprint(st.Warnings), row.file) {
					t.Errorf("%s: %s, with the warnings %q", row.file, st.State, st.Warnings)
				}
			case st.State == quorum.Pass, len(st.Causes) != 1, !strings.Contains(st.Causes[0].Text+": "+st.Causes[0].Command, row.cause):
				t.Errorf("%s: %s, with the causes %+v and the problems %q", row.file, st.State, st.Causes, st.Problems)
			}
			checked := status.CollectCertificates(ctx, s, scenario.Month)
			var problems []string
			for _, h := range checked.Hosts {
				problems = append(problems, h.Problems...)
			}
			if checked.State != certs.Damaged || len(problems) != 1 || !strings.HasPrefix(problems[0], strings.TrimSuffix(row.file, ".key")) {
				t.Errorf("%s: certs check says %s, with the problems %q", row.file, checked.State, problems)
			}
		})
	}
}
