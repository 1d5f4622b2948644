package audit

import (
	"maps"
	"math/rand/v2"
	"os/exec"
	"strconv"
	"strings"
	"testing"
)

func TestFilesAreParsed(t *testing.T) {
	const config = "flag kube-apiserver --authorization-config=/a"
	text := func(name, content string) func(*facts) { return func(f *facts) { f.texts[name] = content } }
	for _, row := range []struct {
		about, from, to  string
		change           func(*facts)
		fails, unchecked string
	}{
		{about: "a provider in a comment", fails: "1.2.28",
			change: text(encryptionText, "# once aescbc: {}\nresources: [{resources: [secrets], providers: [identity: {}, aescbc: {}]}]")},
		{about: "a weak provider in a comment", change: text(encryptionText, "# not identity: {}\nresources: [{resources: ['*.*'], providers: [kms: {}]}]")},
		{about: "a provider of other resources", fails: "1.2.28", change: text(encryptionText, "resources: [{resources: [configmaps], providers: [aescbc: {}]}]")},
		{about: "an unreadable encryption file", unchecked: "1.2.28", change: text(encryptionText, "")},
		{about: "an authorization file that allows all", from: "flag kube-apiserver --authorization-mode=Node,RBAC", to: config, fails: "1.2.6 1.2.8",
			change: text(authorizationText, "authorizers: [{type: Node}, {type: AlwaysAllow}] # RBAC")},
		{about: "a good authorization file", from: "flag kube-apiserver --authorization-mode=Node,RBAC", to: config,
			change: text(authorizationText, "authorizers: [{type: Node}, {type: RBAC}]")},
		{about: "an unreadable authorization file", from: "flag kube-apiserver --authorization-mode=Node,RBAC", to: config, unchecked: "1.2.6 1.2.7 1.2.8"},
		{about: "no authorization at all", from: "--authorization-mode=Node,RBAC", to: "--v=2", fails: "1.2.6 1.2.7 1.2.8"},
		{about: "an unreadable authentication file", unchecked: "1.2.1", change: text(authenticationText, "")},
		{about: "etcd trusts the cluster's CA among others", fails: "2.7", change: func(f *facts) { f.texts[etcdCAText] += f.texts[clusterCAText] }},
		{about: "an unreadable CA", unchecked: "2.7", change: text(etcdCAText, "")},
		{about: "a scheduler's file overrides its flag", from: "kube-scheduler --leader-elect=true", to: "kube-scheduler --config=/s", fails: "1.4.1",
			change: text(schedulerText, "kind: KubeSchedulerConfiguration")},
		{about: "etcd's file overrides its flags", from: "etcd --name=cp-1", to: "etcd --config-file=/e", unchecked: "2.1 2.2 2.3 2.4 2.5 2.6 2.7"},
		{about: "etcd's variables", from: "flag etcd --name=cp-1", to: "env etcd AUTO_TLS=true", fails: "2.3"},
		{about: "the running kube-proxy differs from its ConfigMap", fails: "4.3.1", change: text(proxyText, "metricsBindAddress: 0.0.0.0:10249")},
		{about: "a log without a policy", from: "--audit-policy-file", to: "--other", fails: "1.2.16 3.2.1"},
		{about: "a gate in another spelling", from: "kube-controller --leader-elect=true", to: "kube-controller --feature-gates=kube:RotateKubeletServerCertificate=False", fails: "1.3.6"},
		{about: "a flag with underscores", from: "apiserver --secure-port=6443", to: "apiserver --token_auth_file=/t", fails: "1.2.2"},
		{about: "a value in the next word", from: "apiserver --secure-port=6443", to: "apiserver --disable-admission-plugins\nflag kube-apiserver ServiceAccount", fails: "1.2.12"},
		{about: "a weak cipher in the first of two lists", from: "apiserver --secure-port=6443", fails: "1.2.29",
			to: "apiserver --tls-cipher-suites=TLS_RSA_WITH_AES_128_CBC_SHA\nflag kube-apiserver --tls-cipher-suites=TLS_AES_128_GCM_SHA256"},
		{about: "a directory that was not found", from: "file data", to: "other", unchecked: "1.1.11 1.1.12"},
		{about: "keys that were not found", from: "file keys", to: "other", unchecked: "1.1.21"},
	} {
		f := master(t, row.from, row.to)
		if row.change != nil {
			row.change(&f)
		}
		if r := judge([]facts{f}); ids(r, Fail) != row.fails || ids(r, Unchecked) != row.unchecked {
			t.Errorf("%s: failed %q and unchecked %q, want %q and %q", row.about, ids(r, Fail), ids(r, Unchecked), row.fails, row.unchecked)
		}
	}
}

// spelled returns random flags, and a command line that has them in random spellings.
func spelled(random *rand.Rand) (flags map[string]string, words []string) {
	flags, words = map[string]string{}, []string{"program"}
	for range random.IntN(8) {
		name := []string{"data-dir", "config", "cloud-config", "data-dir-mode"}[random.IntN(4)]
		value := []string{"/a", "/a b", "/a_b=c", "config"}[random.IntN(4)]
		flags[name] = value
		written := "--" + strings.Replace(name, "-", "_", random.IntN(3))
		words = append(words, [][]string{{written + "=" + value}, {written, value}}[random.IntN(2)]...)
	}
	return flags, words
}

func TestEverySpellingOfAFlagIsRead(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 8))
	functions, _, _ := strings.Cut(factsScript, "\napi=$(")
	for i := range 500 {
		want, words := spelled(random)
		if got := parseFlags(words); !maps.Equal(got, want) {
			t.Fatalf("%q: got %v", words, got)
		}
		if i >= 25 { // a shell is slow
			continue
		}
		// The words stand in for the command line of a process.
		script := functions + "\nall=" + strconv.Quote(strings.Join(words, "|")) + "\nwords() { echo \"$all\" | tr '|' '\\n'; }\nnamed 1 data-dir; named 1 config"
		out, err := exec.CommandContext(t.Context(), "sh", "-c", script).Output()
		if err != nil || string(out) != want["data-dir"]+"\n"+want["config"]+"\n" {
			t.Fatalf("%q: the script finds %q, error %v", words, out, err)
		}
	}
}
