package lab_test

import (
	"os"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/lab"
)

func TestMachinesGetNoneOfTheContainersSettings(t *testing.T) {
	l := open(t)
	if err := l.WriteInventory(l.Inventory(), lab.InventoryOptions{Hosts: []string{"lb-1", "cp-1", "vm-1"}}); err != nil {
		t.Fatal(err)
	}
	raw, err := os.ReadFile(l.Inventory())
	if err != nil {
		t.Fatal(err)
	}
	c, _, err := inventory.Parse(l.Inventory(), raw)
	if err != nil {
		t.Fatal(err)
	}
	if len(c.Spec.Kubeadm.KubeletConfiguration) > 0 || c.Spec.Containerd["plugins"] != nil {
		t.Errorf("settings for all nodes:\n%s", raw)
	}
	for _, h := range c.Spec.Hosts {
		if (len(h.KubeletArgs) > 0) != (h.Name == "cp-1") {
			t.Errorf("%s has the kubelet arguments %v", h.Name, h.KubeletArgs)
		}
	}
}
