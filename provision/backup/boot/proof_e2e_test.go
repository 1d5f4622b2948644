//go:build e2e

package boot

import (
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/ha-install/ha-install/provision/backup"
)

// definition stores Toys in v1, and prefers v2, for which it needs a webhook.
const definition = `{"apiVersion":"apiextensions.k8s.io/v1","kind":"CustomResourceDefinition","metadata":{"name":"%[1]s.example.com","uid":"%[1]s"},
"spec":{"group":"example.com","scope":"Namespaced","names":{"plural":"%[1]s","kind":"%[2]s"},
"conversion":{"strategy":"Webhook","webhook":{"conversionReviewVersions":["v1"],"clientConfig":{"url":"https://%[3]s"}}},"versions":[
{"name":"v1","served":true,"storage":true,"schema":{"openAPIV3Schema":{"type":"object"}}},
{"name":"v2","served":true,"schema":{"openAPIV3Schema":{"type":"object"}}}]},
"status":{"acceptedNames":{"plural":"%[1]s","singular":"%[4]s","kind":"%[2]s","listKind":"%[2]sList"},"storedVersions":["v1"],
"conditions":[{"type":"NamesAccepted","status":"True"},{"type":"Established","status":"True"}]}}`

func kubeadmConfig(t *testing.T, configuration string) []byte {
	t.Helper()
	data, err := runtime.Encode(protobuf.NewSerializer(scheme.Scheme, scheme.Scheme), &corev1.ConfigMap{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"},
		ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "kubeadm-config"},
		Data:       map[string]string{"ClusterConfiguration": configuration},
	})
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// The API server gets the cluster's prefix and gates, calls no webhook, and what it cannot serve is named.
func TestWhatIsStoredIsComparedWithWhatIsServed(t *testing.T) {
	webhook, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer webhook.Close()
	var calls atomic.Int32
	go func() {
		for conn, err := webhook.Accept(); err == nil; conn, err = webhook.Accept() {
			calls.Add(1)
			conn.Close()
		}
	}()
	object := func(version, kind, namespace string) []byte {
		return fmt.Appendf(nil, `{"apiVersion":%q,"kind":%q,"metadata":{"name":"a","namespace":%q}}`, version, kind, namespace)
	}
	const gates = "{apiServer: {extraArgs: [{name: feature-gates, value: StorageVersionAPI=true}, " +
		"{name: runtime-config, value: internal.apiserver.k8s.io/v1alpha1=true}, {name: audit-log-path, value: /none/log}]}}"
	o := Options{Bundle: bundleFile(t), Scratch: t.TempDir(), Tell: func(text string) { t.Log(text) }, Values: map[string][]byte{
		"/own" + backup.KubeadmConfigKey:                                        kubeadmConfig(t, gates),
		"/own/apiextensions.k8s.io/customresourcedefinitions/toys.example.com":  fmt.Appendf(nil, definition, "toys", "Toy", webhook.Addr(), "toy"),
		"/own/apiextensions.k8s.io/customresourcedefinitions/games.example.com": fmt.Appendf(nil, definition, "games", "Game", webhook.Addr(), "game"),
		"/own/example.com/toys/shop/a":                                          object("example.com/v1", "Toy", "shop"),
		"/own/example.com/games/shop/a":                                         object("example.com/v2", "Game", "shop"),
		"/own/storageversions/a":                                                object("internal.apiserver.k8s.io/v1alpha1", "StorageVersion", ""),
		"/own/podsecuritypolicy/a":                                              object("policy/v1beta1", "PodSecurityPolicy", ""),
	}}
	o.Backup.Manifest.Snapshot.Revision = 2 // that of the one transaction which loads them
	o.Backup.Manifest.KubernetesVersion = regexp.MustCompile(`v\d+\.\d+\.\d+`).FindString(filepath.Base(o.Bundle))
	r, err := Boot(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	var missing []string
	for _, u := range r.Unserved {
		missing = append(missing, u.Resource)
	}
	if !slices.Equal(missing, []string{"games.example.com", "podsecuritypolicy"}) || r.Stored != int64(len(o.Values)) || calls.Load() > 0 {
		t.Errorf("%d calls of the webhook; %+v", calls.Load(), r)
	}
	t.Log(r.Unread)
}
