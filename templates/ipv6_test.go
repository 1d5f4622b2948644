package templates

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestDualStackFiles(t *testing.T) {
	c := clusters.DualStack(clusters.Prod())
	all, err := HostFiles(c, clusters.Host(c, "w-1"))
	if err != nil {
		t.Fatal(err)
	}
	two := slices.DeleteFunc(all, func(f File) bool { return f.Path != SysctlPath && f.Path != FlannelConflistPath })
	fitted := IPv6Links{MTU: 9000, Advertised: []string{"eth1", "bond0.100"}}.Fit(c.Spec.Network.CNI, two)
	goldenFiles(t, "files-dual-stack-w-1.txt", fitted)
	if !json.Valid(fitted[1].Content) {
		t.Errorf("%s is not JSON", fitted[1].Path)
	}
	routed := inventory.CNI{Plugin: inventory.CNIFlannel, Backend: inventory.CNIBackendHostGW}
	if !reflect.DeepEqual(IPv6Links{MTU: 1500}.Fit(routed, two), two) {
		t.Error("without a tunnel and without advertisements, the files changed")
	}
}
