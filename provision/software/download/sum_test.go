package download

import (
	"strings"
	"testing"
)

func TestParseSum(t *testing.T) {
	a, b := strings.Repeat("a", 64), strings.Repeat("b", 64)
	release := b + "  bin/linux/arm64/kubeadm\n" + a + "  bin/linux/amd64/kubeadm\n"
	for _, tc := range []struct{ data, name, err string }{
		{a, "x", ""},
		{strings.ToUpper(a) + "\r\n", "x", ""},
		{b + "  x.asc\r\n" + a + " *x\r\n", "x", ""},
		{"-----BEGIN PGP SIGNED MESSAGE-----\nHash: SHA256\n\n" + a + "  x\n-----BEGIN PGP SIGNATURE-----\n\n" + b, "x", ""},
		{release, "bin/linux/amd64/kubeadm", ""},
		{release, "kubeadm", "no sha256 for kubeadm"},
		{a + a, "x", "no sha256"},
		{"", "x", "no sha256"},
		{a + "  x\n" + b + "  x", "x", "two different"},
		{"\n<!DOCTYPE html>\n" + a + "  x", "x", "HTML page"},
	} {
		got, err := ParseSum([]byte(tc.data), tc.name)
		if tc.err == "" && got != a || tc.err != "" && (err == nil || !strings.Contains(err.Error(), tc.err)) {
			t.Errorf("%q: got %q, %v; want error %q", tc.data, got, err, tc.err)
		}
	}
}
