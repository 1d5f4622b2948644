package audit

import (
	"os"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
)

// master returns what facts.sh printed on the lab's cp-1, with one text replaced.
func master(t *testing.T, from, to string) facts {
	printed, err := os.ReadFile("testdata/master.txt")
	if err != nil || !strings.Contains(string(printed), from) {
		t.Fatalf("no %q in the recording: %v", from, err)
	}
	f := parse(strings.ReplaceAll(string(printed), from, to))
	f.name, f.role, f.proxy = "cp-1", inventory.RoleControlPlane, &proxyConfig{}
	f.kubelet = &kubeletConfig{PodPidsLimit: -1, MakeIPTablesUtilChains: true, RotateCertificates: true, TLSCertFile: "c", TLSPrivateKeyFile: "k"}
	f.kubelet.Authorization.Mode, f.kubelet.Authentication.X509.ClientCAFile = "Webhook", "ca.crt"
	return f
}

func ids(r Report, result Result) string {
	var all []string
	for _, f := range r.Findings {
		if f.Result == result {
			all = append(all, f.ID)
		}
	}
	return strings.Join(all, " ")
}

func TestOurDefaultsAreExplained(t *testing.T) {
	r := judge([]facts{master(t, "", "")})
	const want = "1.1.9 1.1.12 1.2.1 1.2.3 1.2.5 1.2.9 1.2.11 1.2.29 1.2.30 1.3.1 4.1.1 4.1.9 4.2.7 4.2.12 4.2.13 4.2.14"
	if got := ids(r, Explained); got != want || !r.Clean() || len(r.Findings) != 97 {
		t.Errorf("%d checks, %v; explained: %s", len(r.Findings), r.Counts, got)
	}
}

func TestChangesFail(t *testing.T) {
	const api = "flag kube-apiserver --profiling=false"
	for _, row := range []struct{ from, to, fails string }{
		{"file keys 600", "file keys 640", "1.1.21"},
		{"file config 644", "file config 664", "4.1.9"},
		{"file data 700 root:root", "file data 700 ops:ops", "1.1.12"},
		{"--profiling=false", "--profiling", "1.2.15 1.3.2 1.4.1"},
		{"Node,RBAC", "AlwaysAllow", "1.2.6 1.2.7 1.2.8"},
		{"--audit-log-maxage=30", "--audit-log-maxage=7", "1.2.17"},
		{"path: /livez", "path: /api", "1.2.1"},
		{"- secretbox:", "- identity:", "1.2.28"},
		{"kube-scheduler --bind-address=127.0.0.1", "kube-scheduler --bind-address=0.0.0.0", "1.4.2"},
		{api, api + "\nflag kube-apiserver --tls-cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA", "1.2.29"},
		{api, api + "\nflag kube-apiserver --tls-cipher-suites=TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305,TLS_AES_128_GCM_SHA256", ""},
		{api, api + "\nflag kube-apiserver --enable-admission-plugins=AlwaysAdmit", "1.2.10"},
	} {
		if got := ids(judge([]facts{master(t, row.from, row.to)}), Fail); got != row.fails {
			t.Errorf("%s: failed %q, want %q", row.to, got, row.fails)
		}
	}
}

func TestWhatIsNotSeenDoesNotPass(t *testing.T) {
	stopped, away := master(t, "flag kube-scheduler", "other"), facts{name: "w-1", role: inventory.RoleWorker, err: "no route"}
	if got := ids(judge([]facts{stopped}), Unchecked); got != "1.4.1 1.4.2" {
		t.Errorf("without a scheduler, unchecked: %s", got)
	}
	if r := judge([]facts{master(t, "", ""), away}); r.Clean() || r.Counts[Unchecked] != 25 {
		t.Errorf("with a worker away: %v", r.Counts)
	}
}
