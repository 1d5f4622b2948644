package status

import (
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

func TestStatusOfRenewals(t *testing.T) {
	const day, about = 24 * time.Hour, "cp-1: automatic renewal of certificates: "
	expiring := func(file string, left time.Duration) func(*facts.Host) {
		return func(h *facts.Host) { h.Certificates = []facts.Expiry{{File: file, NotAfter: statusTime.Add(left)}} }
	}
	for name, row := range map[string]struct {
		is      func(*facts.Host)
		warning string // its beginning
	}{
		"all is fine":            {func(*facts.Host) {}, ""},
		"the timer is stopped":   {func(h *facts.Host) { h.Renewal.Timer = "inactive" }, about + "its timer is inactive: run ha-install apply"},
		"the last run failed":    {func(h *facts.Host) { h.Renewal.Err = "no room\nwhy: a\n  b" }, about + "no room; why: a; b"},
		"the program was killed": {func(h *facts.Host) { h.Renewal.Result = "signal" }, about + "its service ended with signal"},
		"the timer is silent":    {func(h *facts.Host) { h.Renewal.At = statusTime.Add(-time.Hour) }, about + "its timer has not run since"},
		"the master was off":     {func(h *facts.Host) { h.Renewal.At, h.Uptime = statusTime.Add(-time.Hour), units.Seconds(time.Minute) }, ""},
		"one waits for a window": {expiring("/peer.crt", 92*day), ""},
		"one is overdue":         {expiring("/peer.crt", 90*day), about + "/peer.crt is overdue"},
		"a kubelet is not late":  {expiring(certs.KubeletClient, 40*day), ""},
		"an old API server":      {func(h *facts.Host) { h.APIServerAge = 1010 * day }, "cp-1: its API server has run for almost three years"},
	} {
		st := healthyStatus(func(st *Status) {
			h := &st.Hosts[0]
			st.details.Lifetime, h.Uptime, h.Renewal = 365*day, units.Seconds(day), &facts.Renewal{Timer: "active", At: statusTime, Result: "success"}
			row.is(h)
		})
		got, trouble := strings.Join(st.Warnings, "\n"), st.Hosts[0].Renewal.Trouble
		if !strings.HasPrefix(got, row.warning) || (got == "") != (row.warning == "") || (trouble != "") != strings.HasPrefix(got, about) || len(st.Problems) > 0 {
			t.Errorf("%s: warnings %q, trouble %q, problems %q", name, got, trouble, st.Problems)
		}
	}
}
