package podnetwork

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube/clusterdns"
)

func TestALoopingCoreDNSIsALikelyCause(t *testing.T) {
	r := &clusterdns.Report{Nodes: []clusterdns.Node{{Name: "w-1", Pod: "coredns-x", PodErr: "[FATAL] plugin/loop: Loop detected"}}}
	if got := fmt.Sprint(dnsCauses(r, inventory.CNI{})); !strings.Contains(got, "w-1: CoreDNS forwards to itself") {
		t.Errorf("causes: %s", got)
	}
}
