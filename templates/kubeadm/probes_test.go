package kubeadm

import (
	"io"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/kubernetes/cmd/kubeadm/app/util/staticpod"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

// patchedByKubeadm returns a component with kubeadm's probes, before and after kubeadm has applied PatchFiles.
func patchedByKubeadm(t *testing.T, c *inventory.Cluster, name string) (before, after corev1.Container) {
	t.Helper()
	files, err := PatchFiles(c, LargeMaster)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for _, f := range files {
		if err := os.WriteFile(filepath.Join(dir, filepath.Base(f.Path)), f.Content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	before = corev1.Container{
		Name:          name,
		LivenessProbe: staticpod.LivenessProbe("127.0.0.1", "/livez", "probe-port", corev1.URISchemeHTTP),
		StartupProbe:  staticpod.StartupProbe("127.0.0.1", "/readyz", "probe-port", corev1.URISchemeHTTP, nil),
	}
	pod := staticpod.ComponentPod(*before.DeepCopy(), nil, nil)
	patched, err := staticpod.PatchStaticPod(&pod, dir, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	return before, patched.Spec.Containers[0]
}

func TestKubeadmAppliesOurProbes(t *testing.T) {
	c := clusters.Prod().WithDefaults(inventory.Defaults{}) // which add requests
	for name, want := range map[string]struct {
		startup, liveness int32
		path              string
		lacked            bool
	}{
		"etcd":           {8640, 360, "/livez", true},
		"kube-apiserver": {360, 8, "/livez?exclude=etcd", true},
		"kube-scheduler": {24, 8, "/livez", false},
	} {
		before, after := patchedByKubeadm(t, c, name)
		if after.StartupProbe.FailureThreshold != want.startup || after.LivenessProbe.FailureThreshold != want.liveness || after.LivenessProbe.HTTPGet.Path != want.path {
			t.Errorf("%s has the probes %v and %v", name, after.StartupProbe, after.LivenessProbe)
		}
		if LacksProbes(c, before) != want.lacked || LacksProbes(c, after) {
			t.Errorf("%s lacks our probes: %t before, %t after", name, LacksProbes(c, before), LacksProbes(c, after))
		}
		ResetProbes(&after)
		if !reflect.DeepEqual(before, after) {
			t.Errorf("%s differs from kubeadm's after a reset: %v", name, after)
		}
	}
}

func TestAnAdoptedClustersOwnProbeWins(t *testing.T) {
	c := clusters.Prod()
	own := map[string]any{"name": "etcd", "startupProbe": map[string]any{"failureThreshold": 24}}
	c.Spec.Adopted = &inventory.Adoption{Patches: map[string]any{"etcd": map[string]any{"spec": map[string]any{"containers": []any{own}}}}}
	_, after := patchedByKubeadm(t, c, "etcd")
	if after.StartupProbe.FailureThreshold != 24 || after.LivenessProbe.FailureThreshold != 360 || LacksProbes(c, after) {
		t.Errorf("the probes are %v and %v; an upgrade is due: %t", after.StartupProbe, after.LivenessProbe, LacksProbes(c, after))
	}
}
