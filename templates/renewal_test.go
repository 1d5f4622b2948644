package templates

import (
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestRenewalFiles(t *testing.T) {
	c := clusters.Prod()
	c.Spec.Certificates = inventory.Certificates{AutoRenew: true, Window: "Sat 02:00-05:00"}
	files, err := RenewalFiles(RenewalConfigOf(c, c.ControlPlanes()[1]), true)
	if err != nil {
		t.Fatal(err)
	}
	goldenFiles(t, "files-renewal.txt", files)
}

func TestRenewalMarginsLeaveTime(t *testing.T) {
	const day = 24 * time.Hour
	for _, lifetime := range []time.Duration{3 * time.Minute, day, 365 * day, 3650 * day} {
		m, tick := MarginsFor(lifetime), RenewalConfig{Lifetime: lifetime}.Tick()
		if m.Along >= lifetime || m.Due-m.Overdue < 3*tick || m.Urgent < 3*tick || m.Overdue <= m.Urgent {
			t.Errorf("%s: %+v, with a tick of %s", lifetime, m, tick)
		}
	}
	if m := MarginsFor(365 * day); m.Due-m.Overdue < 4*7*day || m.Urgent <= 30*day {
		t.Errorf("a year: %+v", m)
	}
}
