package preflight

import (
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/test/helper/golden"
)

func TestRender(t *testing.T) {
	r := Report{Hosts: 6, Took: units.Seconds(1234 * time.Millisecond), Findings: []Finding{
		{Host: "", Check: CheckEndpoint, Severity: Error, Seen: "something already answers at 10.0.0.10:6443", Wanted: "an unused address", Fix: "choose another VIP, or stop what answers"},
		{Host: "lb-1", Check: CheckFirewall, Severity: Warning, Seen: "ufw is active", Wanted: "open: TCP 6443", Fix: "allow them"},
		{Host: "lb-2", Check: CheckFirewall, Severity: Warning, Seen: "ufw is active", Wanted: "open: TCP 6443", Fix: "allow them"},
		{Host: "cp-1", Check: CheckMemory, Severity: Error, Seen: "1024 MB", Wanted: "1700 MB or more on a master", Fix: "add memory"},
		{Host: "cp-2", Check: CheckMemory, Severity: OK, Seen: "4000 MB"},
		{Host: "cp-3", Check: CheckSwap, Severity: Warning, Ignored: true, Seen: "on: /dev/sda2", Wanted: "no swap", Fix: "swapoff -a"},
		{Host: "w-1", Check: CheckConnection, Severity: Error, Seen: "dial tcp 10.0.0.31:22: i/o timeout", Wanted: "a root shell over SSH"},
	}}
	var b strings.Builder
	if err := r.Render(&b); err != nil {
		t.Fatal(err)
	}
	golden.Check(t, "report.txt", []byte(b.String()))
	golden.Check(t, "report-error.txt", []byte(r.Err().Error()+"\n"))
}
