package timers

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/resident"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/casets"
)

// A scheduled backup reads the same files locally that `backup create` reads over SSH.
func TestAMasterReadsItsOwnSecrets(t *testing.T) {
	t.Parallel()
	sets, err := casets.Pair()
	if err != nil {
		t.Fatal(err)
	}
	root := t.TempDir()
	put := func(path string, content []byte) {
		at := filepath.Join(root, path)
		if err := os.MkdirAll(filepath.Dir(at), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(at, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	m := localMaster{resident.Master{Cluster: "prod", Root: root}, nil}
	if _, err := m.CommonSecrets(t.Context()); !errors.Is(err, fs.ErrNotExist) || m.CAFingerprint(t.Context()) != "" || m.RunningVersion(t.Context(), "") != "" {
		t.Errorf("of a bare host: %v", err)
	}
	want := node.Secrets{CA: sets[0], Encryption: templates.EncryptionConfig([32]byte{1})}
	for _, f := range want.Archive() {
		put(f.Path, f.Content)
	}
	put(layout.MarkerFile, []byte(`{"cluster":"prod","caSHA256":"abc"}`))
	put(layout.APIServerManifest, []byte("spec:\n  containers:\n  - name: kube-apiserver\n    image: registry.k8s.io/kube-apiserver:v1.36.3\n"))
	got, err := m.CommonSecrets(t.Context())
	if err != nil || got.CA.Fingerprint() != want.CA.Fingerprint() || string(got.Encryption) != string(want.Encryption) {
		t.Errorf("%+v, %v", got, err)
	}
	if f, v := m.CAFingerprint(t.Context()), m.RunningVersion(t.Context(), ""); f != "abc" || v != "v1.36.3" {
		t.Errorf("fingerprint %q, version %q", f, v)
	}
	other := localMaster{resident.Master{Cluster: "test", Root: root}, nil}
	if _, err := other.CommonSecrets(t.Context()); !errors.Is(err, state.ErrNotOurs) || other.CAFingerprint(t.Context()) != "" {
		t.Errorf("of another cluster's host: %v", err)
	}
}

func TestTheRecorderReconnectsWithARenewedCertificate(t *testing.T) {
	t.Parallel()
	sets, err := casets.Pair()
	if err != nil {
		t.Fatal(err)
	}
	m := localMaster{Master: resident.Master{Root: t.TempDir()}}
	dir := filepath.Join(m.Root, kubehost.PKIDir, "etcd")
	issue := func(name string) {
		cert, key, err := sets[0].ClientCertificate(time.Now(), name, nil, time.Hour)
		err = errors.Join(err, os.MkdirAll(dir, 0o700))
		for file, content := range map[string][]byte{"ca.crt": sets[0].CAPEM(), "healthcheck-client.crt": cert, "healthcheck-client.key": key} {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, file), content, 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	issue("first")
	cfg, err := m.lastingTLS(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	issue("renewed")
	if shown, err := cfg.GetClientCertificate(nil); err != nil || shown.Leaf.Subject.CommonName != "renewed" {
		t.Errorf("it shows %+v; %v", shown, err)
	}
}
