package kubeconfig

import (
	"strings"
	"testing"

	"k8s.io/client-go/tools/clientcmd"
)

func TestKubeconfigIsRenamed(t *testing.T) {
	const admin = `apiVersion: v1
kind: Config
current-context: kubernetes-admin@kubernetes
clusters: [{name: kubernetes, cluster: {server: "https://198.51.100.21:6443", certificate-authority-data: Q0E=}}, {name: other, cluster: {server: "https://192.0.2.1"}}]
users: [{name: kubernetes-admin, user: {client-certificate-data: Q0VSVA==, client-key-data: S0VZ}}]
contexts: [{name: kubernetes-admin@kubernetes, context: {cluster: kubernetes, user: kubernetes-admin}}]
`
	got, err := renameKubeconfig([]byte(admin), "prod", "https://198.51.100.100:6443")
	if err != nil {
		t.Fatal(err)
	}
	if len(got.Clusters) != 1 || len(got.AuthInfos) != 1 || len(got.Contexts) != 1 || got.CurrentContext != "prod" {
		t.Errorf("%d clusters, %d users, context %s", len(got.Clusters), len(got.AuthInfos), got.CurrentContext)
	}
	if c := got.Clusters["prod"]; c.Server != "https://198.51.100.100:6443" || string(c.CertificateAuthorityData) != "CA" {
		t.Errorf("cluster %+v", c)
	}
	if u := got.AuthInfos["prod-admin"]; string(u.ClientCertificateData) != "CERT" || got.Contexts["prod"].AuthInfo != "prod-admin" || got.Contexts["prod"].Cluster != "prod" {
		t.Errorf("user %v, context %+v", u, got.Contexts["prod"])
	}
	if _, err := clientcmd.Write(*got); err != nil {
		t.Error(err)
	}
	for name, bad := range map[string]string{"empty": "", "no context": strings.Replace(admin, "current-context: kubernetes-admin@kubernetes", "", 1), "no YAML": "a: ["} {
		if _, err := renameKubeconfig([]byte(bad), "prod", "https://x"); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}
