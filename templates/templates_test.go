package templates

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/golden"
)

func TestEncryptionConfig(t *testing.T) {
	golden.Check(t, "encryption.yaml", EncryptionConfig([EncryptionKeySize]byte{1, 2, 3}))
}

// goldenFiles compares a list of files, paths and modes included.
func goldenFiles(t *testing.T, name string, list []File) {
	t.Helper()
	golden.Check(t, name, []byte(listed(list)))
}

func listed(list []File) string {
	var out strings.Builder
	for _, f := range list {
		fmt.Fprintf(&out, "==> %s %04o secret=%t\n%s\n", f.Path, f.Mode, f.Secret, f.Content)
	}
	return out.String()
}

func TestGoldenFiles(t *testing.T) {
	c := clusters.Prod()
	lab := clusters.Containers()
	installed := clusters.Prod()
	installed.Spec.Software.Source = inventory.SourceInstalled
	installed.Spec.Network.CNI = inventory.CNI{Plugin: inventory.CNINone}
	installed.Spec.Kubernetes.Version = "v1.33.4"
	masters := clusters.Prod()
	clusters.OnMasters(masters)
	lists := []struct {
		name string
		make func() ([]File, error)
	}{
		{"files-cp-1.txt", func() ([]File, error) { return HostFiles(c, clusters.Host(c, "cp-1")) }},
		{"files-w-1.txt", func() ([]File, error) { return HostFiles(c, clusters.Host(c, "w-1")) }},
		{"files-lab-w-1.txt", func() ([]File, error) { return HostFiles(lab, clusters.Host(lab, "w-1")) }},
		{"files-installed-1.33-cp-1.txt", func() ([]File, error) { return HostFiles(installed, clusters.Host(installed, "cp-1")) }},
		{"files-lb-1.txt", func() ([]File, error) {
			return BalancerFiles(c, clusters.Host(c, "lb-1"), Balancer{Interface: "eth0", CAPEM: []byte("CA\n")})
		}},
		{"files-local-w-1.txt", func() ([]File, error) {
			return BalancerFiles(clusters.BalancedLocally(c), clusters.Host(c, "w-1"), Balancer{CAPEM: []byte("CA\n")})
		}},
		{"files-masters-cp-1.txt", func() ([]File, error) {
			return BalancerFiles(masters, clusters.Host(masters, "cp-1"), Balancer{Interface: "eth0", CAPEM: []byte("CA\n")})
		}},
	}
	for _, l := range lists {
		t.Run(l.name, func(t *testing.T) {
			got, err := l.make()
			if err != nil {
				t.Fatal(err)
			}
			goldenFiles(t, l.name, got)
		})
	}
}

// The same inventory gives the same bytes: an upload is skipped by its sum.
func TestFilesAreDeterministic(t *testing.T) {
	c := clusters.Containers()
	first, err := HostFiles(c, clusters.Host(c, "cp-1"))
	if err != nil {
		t.Fatal(err)
	}
	for range 20 {
		again, err := HostFiles(c, clusters.Host(c, "cp-1"))
		if err != nil {
			t.Fatal(err)
		}
		for i := range first {
			if !bytes.Equal(first[i].Content, again[i].Content) {
				t.Fatalf("%s differs from one call to the next", first[i].Path)
			}
		}
	}
}

func TestHostFilesRefuseABalancer(t *testing.T) {
	c := clusters.Prod()
	if _, err := HostFiles(c, clusters.Host(c, "lb-1")); err == nil {
		t.Error("host files for a balancer were accepted")
	}
}

// The file is the golden of that commit. Never update it: put a change behind a new inventory.Default.
func TestAClusterWithoutDefaultsGetsTheFilesOf6f389c4d(t *testing.T) {
	c := clusters.Prod().WithDefaults(inventory.Defaults{})
	want, err := os.ReadFile("testdata/6f389c4d/files-cp-1.txt")
	list, failed := HostFiles(c, clusters.Host(c, "cp-1"))
	list = slices.DeleteFunc(list, func(f File) bool { // the guard restarts nothing, so every cluster gets it with apply
		return f.Path == KubeletGuardPath || f.Path == GuardDropInPath("kubelet")
	})
	if got := listed(list); err != nil || failed != nil || got != string(want) {
		t.Errorf("%v, %v\n%s", err, failed, got)
	}
}
