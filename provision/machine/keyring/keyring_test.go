package keyring

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"k8s.io/client-go/util/keyutil"

	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/casets"
)

type disk map[string][]byte

func (d disk) ReadFile(_ context.Context, path string) ([]byte, error) {
	if d[path] == nil {
		return nil, fs.ErrNotExist
	}
	return d[path], nil
}

var installed = string(templates.EncryptionConfig([templates.EncryptionKeySize]byte{1}))

func TestEveryStepIsValidAfterEachFile(t *testing.T) {
	sets, _ := casets.Pair()
	for name, kind := range map[string]Kind{"Secrets": Secrets, "tokens": Tokens} {
		d := disk{templates.EncryptionConfigPath: []byte(installed)}
		for _, f := range sets[0].Files() {
			d[f.Path] = f.Content
		}
		for round := range 2 {
			before, err := kind.Read(t.Context(), d)
			if err != nil || !before.Settled() {
				t.Fatalf("%s: %v, %v", name, before, err)
			}
			accept := before
			if accept.Next, err = kind.New(before.Current); err != nil {
				t.Fatal(err)
			}
			drop := accept.Promoted()
			drop.Former = nil
			for step, want := range []Ring{accept, accept.Promoted(), drop} {
				var got Ring
				for _, f := range kind.Files(want) {
					d[f.Path] = f.Content
					if got, err = kind.Read(t.Context(), d); err != nil || !got.Equal(before) && !got.Equal(want) {
						t.Fatalf("%s, round %d, step %d, after %s: %v, %v", name, round, step, f.Path, got, err)
					}
					set, err := pki.LoadAtAnyAge(func(name string) ([]byte, error) { return d[templates.PKIDir+"/"+name], nil })
					if err != nil || set.Fingerprint() != sets[0].Fingerprint() {
						t.Fatalf("%s, round %d, step %d: the cluster has another fingerprint, or %v", name, round, step, err)
					}
				}
				if !got.Equal(want) || !StepApart(before, got) {
					t.Errorf("%s, step %d: from %v to %v, want %v", name, step, before, got, want)
				}
				before = got
			}
			if Compatible(accept, before) {
				t.Errorf("%s: the old key is still accepted", name)
			}
		}
		if accepted, err := keyutil.ParsePublicKeysPEM(d[PublicPath]); err != nil || len(accepted) != 1 || TokensUnsettled(d[PublicPath]) {
			t.Errorf("%s: Kubernetes accepts %d keys in the end, %v", name, len(accepted), err)
		}
	}
}

func TestOnlyOurEncryptionIsARing(t *testing.T) {
	_, providers, _ := strings.Cut(installed, "providers:\n")
	with := func(old, now string) string { return strings.Replace(installed, old, now, 1) }
	for _, tt := range []struct{ name, document, why string }{
		{"the install's file", installed, ""},
		{"one that refuses unencrypted Secrets", with(identity, ""), ""},
		{"more resources", with("[secrets]", "[secrets, configmaps]"), "exactly the resource secrets"},
		{"a second entry", installed + "- resources: [pods]\n  providers:\n" + providers, "exactly the resource secrets"},
		{"a KMS plugin", with("  - secretbox", "  - kms: {apiVersion: v2, name: vault, endpoint: x}\n  - secretbox"), "KMS"},
		{"another cipher", with("secretbox", "aescbc"), "another provider"},
		{"no encryption", templates.NoEncryption, "another provider"},
		{"two keys of one name, which etcd cannot tell apart", installed + providers, "distinct names"},
		{"an unknown field", installed + "secret: hush\n", "not a valid"},
	} {
		ring, err := ParseSecrets([]byte(tt.document))
		if tt.why == "" && (err != nil || string(ring.EncryptionConfig()) != tt.document) {
			t.Errorf("%s: %v\n%s", tt.name, err, ring.EncryptionConfig())
		}
		if tt.why != "" && (!errors.Is(err, ErrForeign) || !strings.Contains(err.Error(), tt.why) || strings.Contains(err.Error(), "hush")) {
			t.Errorf("%s: got %v, want %q", tt.name, err, tt.why)
		}
	}
}

func TestKeysAddedByHandAreNoRotation(t *testing.T) {
	ring, _ := ParseSecrets([]byte(installed))
	edited, err := ParseSecrets(ring.WithFormer(Key{ID: "key2", accepts: ring.Current.accepts}).EncryptionConfig())
	if err != nil || StepApart(ring, edited) {
		t.Errorf("%v counts as a step of a rotation, or %v", edited, err)
	}
	if text := fmt.Sprintf("%v %+v %#v", ring, ring, ring); strings.Contains(text, ring.Current.accepts) {
		t.Errorf("printing shows the key: %s", text)
	}
}
