package settings

import (
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/strictyaml"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/kubeadm"
	"github.com/ha-install/ha-install/test/lab"
)

func wantOne(t *testing.T, about string, issues []inventory.Issue, text string) {
	t.Helper()
	if issues = strictyaml.Sorted(issues); len(issues) != 1 || !strings.Contains(issues[0].String(), text) {
		t.Errorf("%s: got %v, want one issue with %q", about, issues, text)
	}
}

func TestVerdicts(t *testing.T) {
	for _, release := range releases {
		for _, row := range working {
			c := row.parse(t, release)
			refused, _ := Check(c)
			if err := kubeadm.Validate(c); err != nil || len(refused) > 0 {
				t.Errorf("%s, %s: %v %v", release, row.name, refused, err)
			}
		}
		for _, row := range broken {
			refused, _ := Check(row.parse(t, release))
			wantOne(t, release+" "+row.String(), refused, row.in(release).we)
		}
	}
}

func TestWarnings(t *testing.T) {
	if refused, warnings := Check(setup{}.parse(t, "")); len(refused)+len(warnings) > 0 {
		t.Errorf("without settings: %v %v", refused, warnings)
	}
	for s, want := range map[setup]string{
		{proxy: "mode: ipvs"}:                          ":20:36: warning: spec.kubeadm.kubeProxyConfiguration.mode: kube-proxy's ipvs mode is deprecated",
		{api: "v=2 audit-log-path=/var/log/audit.log"}: ":17:9: warning: spec.kubeadm.clusterConfiguration.apiServer.extraArgs[1]: the audit log",
		{api: "enable-admission-plugins=EventRateLimit disable-admission-plugins=NodeRestriction"}: "add NodeRestriction",
		{api: "enable-admission-plugins=NodeRestriction,AlwaysPullImages"}:                         "bundle's images",
		{api: "encryption-provider-config=/etc/kubernetes/pki/own.yaml"}:                           "backups",
		{api: "feature-gates=AddedByAPatch=true"}:                                                  "no feature gate",
		{scheduler: "leader-elect=false"}:                                                          "at the same time",
	} {
		refused, warnings := Check(s.parse(t, "v1.36.99"))
		if wantOne(t, s.String(), warnings, want); len(refused) > 0 {
			t.Errorf("%s: refused: %v", s, refused)
		}
	}
}

func TestTheNewestMinorRefusesTheGatesThatItDropped(t *testing.T) {
	next, dropped := catalogOf(version.MustParseSemantic(lab.DefaultVersion)), 0
	for gate := range catalogOf(version.MustParseSemantic(lab.OlderVersion)).Gates {
		if _, kept := next.Gates[gate]; !kept {
			dropped++
			// A patch may add a gate, but brings no dropped one back.
			for _, release := range []string{lab.DefaultVersion, "v" + version.MustParseSemantic(lab.DefaultVersion).WithPatch(99).String()} {
				refused, _ := Check(setup{api: "feature-gates=" + gate + "=true"}.parse(t, release))
				wantOne(t, release+" "+gate, refused, "has no feature gate")
			}
		}
	}
	if dropped == 0 {
		t.Error("the catalogs differ in no gate")
	}
}

func TestKeyAlgorithmsOfTheKubelet(t *testing.T) {
	for fields, want := range map[string]string{
		"clientCertificateKeyAlgorithm: RSA-3072":                               "",
		"clientCertificateKeyAlgorithm: RSA-1024":                               "want one of",
		"serverCertificateKeyAlgorithm: ML-DSA-65":                              "VersionTLS13",
		"serverCertificateKeyAlgorithm: ML-DSA-65, tlsMinVersion: VersionTLS13": "",
	} {
		if refused, _ := Check(setup{kubelet: fields}.parse(t, "v1.38.0")); want != "" {
			wantOne(t, fields, refused, want)
		} else if len(refused) > 0 {
			t.Errorf("%s: %v", fields, refused)
		}
	}
	if kubeadm.CheckFields(setup{kubelet: "clientCertificateKeyAlgorithm: 3072"}.parse(t, "v1.38.0")) == nil {
		t.Error("a number passes for an algorithm")
	}
}

func TestNewSettingsOfKubeadmAndContainerd(t *testing.T) {
	c := setup{}.parse(t, "v1.38.0")
	c.Spec.Containerd = map[string]any{"plugins": map[string]any{imagesPlugin: map[string]any{"enforce_local_pull_destination_policy": false}}}
	if refused, warnings := Check(c); len(refused)+len(warnings)+len(CheckStrictly(c)) > 0 {
		t.Errorf("containerd's destination policy: %v, %v, %v", refused, warnings, CheckStrictly(c))
	}
	c.Spec.Kubeadm.ClusterConfiguration = map[string]any{"encryptionAlgorithm": "ML-DSA-65"}
	refused, _ := Check(c)
	wantOne(t, "ML-DSA", refused, "HAProxy could not verify")
}

func TestFlagsOfUnknownProgramsPass(t *testing.T) {
	if refused, _ := Check(setup{api: "new-flag=1 feature-gates=New=true"}.parse(t, "v1.99.0")); len(refused) > 0 {
		t.Error(refused)
	}
}

const someJWT = `  authentication:
    jwt:
      - issuer:
          url: https://login.example.com
          audiences: [kubernetes]
        claimMappings:
          username: {claim: sub, prefix: ""}`

func TestJWT(t *testing.T) {
	for _, row := range []struct{ old, with, want string }{
		{"https:", "http:", ":24:16: spec.authentication.jwt[0].issuer.url: Kubernetes rejects it: URL scheme must be https"},
		{"login.", "me:hunter2@login.", "must not contain a username"},
		{"login.example.com", "kubernetes.default.svc.cluster.local", "disallowed issuers"},
		{"[kubernetes]", "[a, b]", "MatchAny"},
		{"[kubernetes]", "[a]\n          certificateAuthority: ca.crt", "not a path"},
		{"[kubernetes]", "[a]\n          egressSelectorType: cluster", "egress-selector-config-file"},
		{`{claim: sub, prefix: ""}`, "\n            expression: |\n              claims\n                .email", "email_verified"},
		{`, prefix: ""`, "", `write prefix: ""`},
		{`claim: sub, prefix: ""`, "expression: claim.sub", ":27:34: spec.authentication.jwt[0].claimMappings.username.expression: Kubernetes rejects it: compilation failed"},
	} {
		refused, _ := Check(setup{spec: strings.Replace(someJWT, row.old, row.with, 1)}.parse(t, ""))
		if wantOne(t, row.with, refused, row.want); strings.Contains(fmt.Sprint(refused), "hunter2") {
			t.Errorf("a password is shown: %v", refused)
		}
	}
	refused, _ := Check(setup{spec: someJWT, api: "authentication-config="}.parse(t, ""))
	wantOne(t, "no file", refused, "does not read spec.authentication.jwt")
}

// pasted returns the lines that Check offers for oidc flags.
func pasted(t *testing.T, flags string) string {
	t.Helper()
	refused, _ := Check(setup{api: flags}.parse(t, ""))
	if len(refused) != 1 {
		t.Fatalf("got %v, want one refusal", refused)
	}
	_, lines, _ := strings.Cut(refused[0].Hint, "\n")
	return lines
}

func TestOfferedLinesKeepUserNames(t *testing.T) {
	for flags, want := range map[string]string{
		"":                          "https://a.example#sub",
		"oidc-username-claim=email": "email",
		"oidc-username-prefix=- oidc-signing-algs=RS256": "sub",
		"oidc-username-prefix=oidc:":                     "oidc:sub",
	} {
		c := setup{spec: pasted(t, "oidc-issuer-url=https://a.example oidc-client-id=123 "+flags)}.parse(t, "")
		name := c.Spec.Authentication.JWT[0].ClaimMappings.Username
		if refused, _ := Check(c); len(refused) > 0 || *name.Prefix+name.Claim != want {
			t.Errorf("%q: got %s%s, want %s; refused: %v", flags, *name.Prefix, name.Claim, want, refused)
		}
	}
}

func TestImages(t *testing.T) {
	upstream := []string{"registry.k8s.io/kube-apiserver:v1", "registry.k8s.io/etcd:3", "registry.k8s.io/coredns/coredns:v1"}
	mirrored := []string{"mirror.example:5000/kube-apiserver:v1", "mirror.example:5000/coredns:v1"}
	plain, mirror := setup{}.parse(t, ""), setup{cluster: "imageRepository: 'mirror.example:5000'"}.parse(t, "")
	if issues := append(Images(plain, upstream), Images(mirror, mirrored)...); len(issues) > 0 {
		t.Errorf("equal names: %v", issues)
	}
	wantOne(t, "a mirror", Images(mirror, upstream), "asks for mirror.example:5000/kube-apiserver")
	wantOne(t, "a mirror's bundle", Images(plain, mirrored), "write imageRepository: mirror.example:5000")
	wantOne(t, "DNS alone", Images(setup{cluster: "dns: {imageRepository: a.example}"}.parse(t, ""), upstream), "dns.imageRepository")
}

func TestProtectKernelDefaultsBringsItsSysctls(t *testing.T) {
	for _, on := range []bool{true, false} {
		c := setup{kubelet: fmt.Sprint("protectKernelDefaults: ", on)}.parse(t, "")
		files, err := templates.HostFiles(c, c.Spec.Hosts[0])
		set := false
		for _, f := range files {
			set = set || strings.Contains(string(f.Content), "vm.overcommit_memory = 1")
		}
		if err != nil || set != on {
			t.Errorf("protectKernelDefaults %t: sysctls set: %t, error %v", on, set, err)
		}
	}
}

func TestSettingsThatLeaveNoWorkingCluster(t *testing.T) {
	refused, _ := Check(setup{etcd: "quota-backend-bytes=8"}.parse(t, ""))
	wantOne(t, "a quota in GiB", refused, "number of bytes")
	wantOne(t, "no proxy", CheckStrictly(setup{cluster: "proxy: {disabled: true}"}.parse(t, "")), "no Service works")
}
