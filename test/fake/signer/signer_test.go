package signer

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/software/signature"
)

func TestSignaturesVerifyOnlyWithTheKeptKeys(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "keys")
	first, firstErr := Open(dir)
	s, err := Open(dir)
	if err := errors.Join(firstErr, err); err != nil {
		t.Fatal(err)
	}
	const ref, text = "registry.k8s.io/pause:3.10.2", "sum  runc.amd64\n"
	sum, containerd := strings.Repeat("ab", 32), signature.Containerd("v2.4.3")
	own, parseErr := signature.Parse(first.Trust())
	sig, cert, blobErr := s.Blob(sum, signature.KubernetesFiles)
	payload, imageSig, imageCert, imageErr := s.Image(ref, "sha256:"+sum, signature.KubernetesImages)
	bundle, bundleErr := s.Attestation(map[string]string{"a": strings.Repeat("0", 64), "b": sum}, containerd)
	message, err := s.ClearSign([]byte(text))
	if err := errors.Join(parseErr, blobErr, imageErr, bundleErr, err); err != nil {
		t.Fatal(err)
	}
	for trust, valid := range map[*signature.Trust]bool{own: true, signature.Upstream(): false} {
		got, _, pgpErr := trust.ClearSigned(message)
		if valid && string(got) != text {
			t.Errorf("got %q, want %q", got, text)
		}
		for format, err := range map[string]error{
			"blob":        trust.Blob(sum, sig, cert, signature.KubernetesFiles),
			"image":       trust.Image("sha256:"+sum, ref, payload, imageSig, imageCert, signature.KubernetesImages),
			"attestation": trust.Attestation(sum, bundle, containerd),
			"PGP":         pgpErr,
		} {
			if (err == nil) != valid {
				t.Errorf("%s, own trust %t: %v", format, valid, err)
			}
		}
	}
}
