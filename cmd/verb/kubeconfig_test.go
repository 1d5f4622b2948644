package verb

import (
	"crypto/ed25519"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	certutil "k8s.io/client-go/util/cert"
)

func config(name, server string) *clientcmdapi.Config {
	c := clientcmdapi.NewConfig()
	c.Clusters[name] = &clientcmdapi.Cluster{Server: server}
	c.AuthInfos[name+"-admin"] = &clientcmdapi.AuthInfo{Token: "secret-" + name}
	c.Contexts[name] = &clientcmdapi.Context{Cluster: name, AuthInfo: name + "-admin"}
	c.CurrentContext = name
	return c
}

func newCA(t *testing.T) []byte {
	t.Helper()
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	ca, err := certutil.NewSelfSignedCACert(certutil.Config{CommonName: "kubernetes"}, key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Raw})
}

func trusting(ca []byte, c *clientcmdapi.Config) *clientcmdapi.Config {
	c.Clusters[c.CurrentContext].CertificateAuthorityData = ca
	return c
}

func TestKubeconfigKeepsAnotherClusterOfTheSameName(t *testing.T) {
	const theirs, ours = "https://192.0.2.1:6443", "https://192.0.2.2:6443"
	for shared, entries := range map[string][3]string{
		"all names": {"prod", "prod-admin", "prod"},
		"cluster":   {"prod", "jane", "work"},
		"user":      {"eks", "prod-admin", "work"},
		"context":   {"eks", "jane", "prod"},
	} {
		cluster, user, context := entries[0], entries[1], entries[2]
		file, other := filepath.Join(t.TempDir(), "config"), clientcmdapi.NewConfig()
		other.Clusters[cluster] = &clientcmdapi.Cluster{Server: theirs, CertificateAuthorityData: newCA(t)}
		other.AuthInfos[user] = &clientcmdapi.AuthInfo{Token: "theirs"}
		other.Contexts[context] = &clientcmdapi.Context{Cluster: cluster, AuthInfo: user}
		if err := clientcmd.WriteToFile(*other, file); err != nil {
			t.Fatal(err)
		}
		for range 2 { // the second run, after new CAs, finds its own entries again
			if err := mergeKubeconfig(file, trusting(newCA(t), config("prod", ours))); err != nil {
				t.Fatal(err)
			}
		}
		got, err := clientcmd.LoadFromFile(file)
		if err != nil {
			t.Fatal(err)
		}
		login := func(name string) string {
			return got.Clusters[got.Contexts[name].Cluster].Server + " " + got.AuthInfos[got.Contexts[name].AuthInfo].Token
		}
		if len(got.Contexts) != 2 || got.CurrentContext != "prod-2" || login(context) != theirs+" theirs" || login("prod-2") != ours+" secret-prod" {
			t.Errorf("shared %s: contexts %v, current %s, theirs %s", shared, got.Contexts, got.CurrentContext, login(context))
		}
	}
}

func TestKubeconfigIsMerged(t *testing.T) {
	file := filepath.Join(t.TempDir(), "kube", "config")
	ca := newCA(t)
	before, moved := trusting(ca, config("prod", "https://192.0.2.2:6443")), trusting(ca, config("prod", "https://192.0.2.3:6443"))
	for _, c := range []*clientcmdapi.Config{config("old", "https://192.0.2.1:6443"), before, moved} {
		if err := mergeKubeconfig(file, c); err != nil {
			t.Fatal(err)
		}
	}
	got, err := clientcmd.LoadFromFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if len(got.Clusters) != 2 || got.Clusters["old"].Server != "https://192.0.2.1:6443" || got.AuthInfos["old-admin"].Token != "secret-old" {
		t.Errorf("another cluster's entries were not kept: %v", got.Clusters)
	}
	if got.Clusters["prod"].Server != "https://192.0.2.3:6443" || got.CurrentContext != "prod" {
		t.Errorf("ours are not the new ones: %s, context %s", got.Clusters["prod"].Server, got.CurrentContext)
	}
	entries, err := os.ReadDir(filepath.Dir(file))
	if err != nil || len(entries) != 1 {
		t.Errorf("left behind: %v, %v", entries, err)
	}
}

func TestKubeconfigIsPrivate(t *testing.T) {
	file := filepath.Join(t.TempDir(), "config")
	if err := os.WriteFile(file, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := mergeKubeconfig(file, config("prod", "https://192.0.2.2:6443")); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", info.Mode(), err)
	}
}

func TestKubeconfigThatIsBrokenIsLeftAlone(t *testing.T) {
	file := filepath.Join(t.TempDir(), "config")
	if err := os.WriteFile(file, []byte("clusters: ["), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := mergeKubeconfig(file, config("prod", "https://192.0.2.2:6443")); err == nil || !strings.Contains(err.Error(), file) {
		t.Errorf("error %v", err)
	}
	if data, err := os.ReadFile(file); err != nil || string(data) != "clusters: [" {
		t.Errorf("it holds %q, %v", data, err)
	}
}

func TestKubeconfigLosesTheContextOfARemovedMaster(t *testing.T) {
	withMasters := func(names ...string) *clientcmdapi.Config {
		c := config("prod", "https://k8s.example.com:6443")
		for _, name := range names {
			c.Clusters["prod-"+name] = &clientcmdapi.Cluster{Server: "https://" + name + ":6443"}
			c.Contexts["prod-"+name] = &clientcmdapi.Context{Cluster: "prod-" + name, AuthInfo: "prod-admin"}
		}
		return c
	}
	file, before := filepath.Join(t.TempDir(), "config"), withMasters("cp-1", "cp-2")
	before.Contexts["prod-dev"] = &clientcmdapi.Context{Cluster: "prod", AuthInfo: "prod-admin", Namespace: "dev"}
	for _, c := range []*clientcmdapi.Config{config("prod-eu", "https://192.0.2.1:6443"), before, withMasters("cp-1")} {
		if err := mergeKubeconfig(file, c); err != nil {
			t.Fatal(err)
		}
	}
	got, err := clientcmd.LoadFromFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if len(got.Contexts) != 4 || got.Contexts["prod-cp-2"] != nil || len(got.Clusters) != 3 || got.Clusters["prod-cp-2"] != nil {
		t.Errorf("want only prod-cp-2 deleted, got the contexts %v and the clusters %v", got.Contexts, got.Clusters)
	}
}
