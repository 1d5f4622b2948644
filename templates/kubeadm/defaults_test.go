package kubeadm

import (
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

// The files are the goldens of that commit. Never update them: put a change behind a new inventory.Default.
func TestAClusterWithoutDefaultsGetsTheDocumentsOf6f389c4d(t *testing.T) {
	c, lab := clusters.Prod().WithDefaults(inventory.Defaults{}), clusters.Containers().WithDefaults(inventory.Defaults{})
	fast := c.ForRun()
	fast.Spec.Failover = inventory.FailoverFast
	for name, render := range map[string]func() ([]byte, error){
		"init-cp-1-existing.yaml": func() ([]byte, error) { return InitDocuments(c, clusters.Host(c, "cp-1"), Init{EtcdExisting: true}) },
		"init-lab.yaml":           func() ([]byte, error) { return InitDocuments(lab, clusters.Host(lab, "cp-1"), Init{}) },
		"cluster-fast.yaml":       func() ([]byte, error) { return ClusterConfiguration(fast, true) },
	} {
		want, err := os.ReadFile("testdata/6f389c4d/" + name)
		got, failed := render()
		if diff := cmp.Diff(string(want), string(got)); err != nil || failed != nil || diff != "" {
			t.Errorf("%s: %v, %v\n%s", name, err, failed, diff)
		}
		if d := inventory.DefaultsIn(want); d.String() != "" {
			t.Errorf("%s has the defaults %s", name, d)
		}
	}
}

func TestTheDocumentsNameTheirDefaults(t *testing.T) {
	want := inventory.Defaults{EtcdQuota: 2 << 30}.With(inventory.AllDefaults()...).With("of-a-later-release")
	c := clusters.Prod().WithDefaults(want)
	document, err := ClusterConfiguration(c, true)
	if got := inventory.DefaultsIn(document); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	if quota, err := EtcdQuota(c); err != nil || quota != 2<<30 {
		t.Errorf("the quota is %d, %v", quota, err)
	}
}

func TestTheFlagsOfDefaults(t *testing.T) {
	flags := func(pairs ...string) func(*inventory.Cluster) {
		var args []any
		for _, pair := range pairs {
			name, value, _ := strings.Cut(pair, "=")
			args = append(args, map[string]any{"name": name, "value": value})
		}
		return func(c *inventory.Cluster) {
			c.Spec.Kubeadm.ClusterConfiguration = map[string]any{"apiServer": map[string]any{"extraArgs": args}}
		}
	}
	for _, row := range []struct {
		about      string
		change     func(*inventory.Cluster)
		has, lacks string
	}{
		{"an empty section", flags(), "encryption-provider-config", "null"},
		{"an own list of plugins", flags(enablePlugins + "=Priority"), "value: NodeRestriction,DenyServiceExternalIPs,Priority\n", "null"},
		{"a plugin is turned off", flags(disablePlugins + "=DenyServiceExternalIPs"), "value: NodeRestriction\n", ",DenyService"},
		{"other names for kubelets", flags("kubelet-preferred-address-types=ExternalIP"), "ExternalIP", "kubelet-certificate-authority"},
		{"fast", func(c *inventory.Cluster) { c.Spec.Failover = inventory.FailoverFast }, "toleration-seconds\n    value: \"20\"", "not-ready"},
		{"an external balancer", func(c *inventory.Cluster) { c.Spec.LoadBalancer.Mode = inventory.BalancerExternal }, "kubelet-tls", "node-monitor"},
		{"one balancer", func(c *inventory.Cluster) { *c = *inventory.WithoutHost(c, "lb-2") }, "kubelet-tls", "toleration"},
		{"an adopted cluster", func(c *inventory.Cluster) { c.Spec.Adopted = &inventory.Adoption{} }, "etcd", inventory.DefaultsVariable},
	} {
		c := clusters.Prod()
		row.change(c)
		got, err := ClusterConfiguration(c, true)
		if err != nil || !strings.Contains(string(got), row.has) || strings.Contains(string(got), row.lacks) {
			t.Errorf("%s: want %q and no %q; got %v\n%s", row.about, row.has, row.lacks, err, got)
		}
	}
}

func TestOneThresholdKeepsThoseOfTheDisks(t *testing.T) {
	c := clusters.Prod()
	c.Spec.Kubeadm.KubeletConfiguration = map[string]any{"evictionHard": map[string]any{"memory.available": "1Gi", "imagefs.available": "0%"}}
	before, err := stored(c.WithDefaults(inventory.Defaults{}), KubeletGroup)
	if err != nil {
		t.Fatal(err)
	}
	got, err := PendingChanges(c, KubeletGroup, before)
	want := []string{
		"evictionHard.imagefs.inodesFree: will be set", "evictionHard.nodefs.available: will be set", "evictionHard.nodefs.inodesFree: will be set",
	}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
}

func TestKubeadmAppliesOurRequests(t *testing.T) {
	for name, want := range map[string]string{"etcd": "512Mi", "kube-apiserver": "1Gi", "kube-scheduler": "0"} {
		_, after := patchedByKubeadm(t, clusters.Prod(), name)
		if got := after.Resources.Requests.Memory().String(); got != want || HasOurRequests(after) != (want != "0") {
			t.Errorf("%s requests %s, want %s", name, got, want)
		}
		if _, old := patchedByKubeadm(t, clusters.Prod().WithDefaults(inventory.Defaults{}), name); old.Resources.Requests != nil {
			t.Errorf("without defaults, %s requests %v", name, old.Resources.Requests)
		}
	}
}

func TestQuotaFor(t *testing.T) {
	for _, row := range []struct {
		memoryMiB, diskGiB int64
		shared             bool
		wantGiB            int64
	}{
		{7800, 38, true, 8}, {64000, 2000, true, 8}, {7800, 20, true, 2}, {7800, 20, false, 4},
		{3800, 100, true, 4}, {1700, 100, true, 2}, {1700, 6, true, 1},
	} {
		if got := QuotaFor(row.memoryMiB<<20, row.diskGiB<<30, row.shared); got != row.wantGiB<<30 {
			t.Errorf("%+v: got %d", row, got)
		}
	}
}
