package node

import (
	"strings"
	"testing"
)

func TestCheckToolVersions(t *testing.T) {
	for _, row := range []struct{ name, output, want string }{
		{"both match", "v1.36.3\ncontainerd github.com/containerd/containerd/v2 v2.4.2 abc\n", ""},
		{"Debian's version format", "v1.36.3\ncontainerd containerd.io 2.1.0 abc\n", ""},
		{
			"kubeadm of another release",
			"v1.35.4\ncontainerd github.com/containerd/containerd/v2 v2.4.2 abc\n",
			"kubeadm is v1.35.4, spec.kubernetes.version is v1.36.3",
		},
		{
			"containerd 1.6, as in Debian 12",
			"v1.36.3\ncontainerd github.com/containerd/containerd 1.6.20~ds1 1.6.20~ds1-1+b1\n",
			"containerd is 1, 2 or later is needed",
		},
		{"no version at all", "v1.36.3\n", "did not report its version"},
	} {
		err := checkToolVersions(row.output, "v1.36.3")
		if (err == nil) != (row.want == "") || err != nil && !strings.Contains(err.Error(), row.want) {
			t.Errorf("%s: error %v, wanted %q", row.name, err, row.want)
		}
	}
}
