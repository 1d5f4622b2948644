package tables

import (
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/kube/clusterdns"
)

func TestDNSTable(t *testing.T) {
	var out strings.Builder
	err := renderDNS(&out, &clusterdns.Report{Limit: "a ring", Nodes: []clusterdns.Node{
		{Name: "cp-1", Pod: "a", Took: new(units.Seconds(9 * time.Millisecond)), Peers: []clusterdns.Peer{{Name: "cp-3"}, {Name: "w-2", Err: "timed out"}}},
		{Name: "cp-2", Pod: "b", PodErr: "CrashLoopBackOff", Err: "timed out"},
		{Name: "w-1"},
	}})
	const want = `
DNS ON  OWN POD  LOOKUP  REACHES PODS ON
cp-1    ok       9 ms    1 of 2 nodes, NOT w-2
cp-2    DOWN     FAILS   -
w-1     none     -       -
(a ring)
`
	if err != nil || out.String() != want {
		t.Errorf("%v:%s", err, &out)
	}
}
