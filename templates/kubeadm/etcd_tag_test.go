package kubeadm

import (
	"testing"

	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestTheInventorysEtcdTagGoesBeforeOurs(t *testing.T) {
	for _, row := range []struct {
		ours, written, want string
		own                 bool
	}{
		{"", "", "", false},
		{"3.7.5-0", "", "3.7.5-0", true},
		{"3.7.3-0", "", "3.7.3-0", true},
		{"3.7.5-0", "3.7.4-0", "3.7.4-0", false},
	} {
		c := clusters.Prod()
		c.Spec.Kubernetes.Version = "v1.37.9"
		if row.written != "" {
			c.Spec.Kubeadm.ClusterConfiguration = map[string]any{"etcd": map[string]any{"local": map[string]any{"imageTag": row.written}}}
		}
		documents, err := InitDocuments(c, c.ControlPlanes()[0], Init{EtcdTag: row.ours})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := EtcdIn(documents); err != nil || got != (EtcdChoice{"v1.37.9", row.want}) || got.IsOwn() != row.own {
			t.Errorf("%+v: got %+v, %v", row, got, err)
		}
	}
}

// After all masters were replaced, only kubeadm-config has the former tag.
func TestAnotherEtcdOfOursIsNoEdit(t *testing.T) {
	c := clusters.Prod()
	c.Spec.Kubernetes.Version = "v1.37.3"
	documents, err := InitDocuments(c, c.ControlPlanes()[0], Init{EtcdTag: "3.7.5-0"})
	if err != nil {
		t.Fatal(err)
	}
	for tag, want := range map[string]bool{"": true, "3.7.3-0": true, "3.7.4-0": false} {
		running, err := Init{EtcdTag: tag}.ClusterConfiguration(c)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := MatchesDocuments(documents, running); err != nil || got != want {
			t.Errorf("with the tag %q: %t, %v", tag, got, err)
		}
	}
}
