package status

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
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
		"all is fine":             {func(*facts.Host) {}, ""},
		"the timer is stopped":    {func(h *facts.Host) { h.Renewal.Timer = "inactive" }, about + "its timer is inactive: run ha-install apply"},
		"the last run failed":     {func(h *facts.Host) { h.Renewal.Err = "no room\nwhy: a\n  b" }, about + "no room; why: a; b"},
		"the program was killed":  {func(h *facts.Host) { h.Renewal.Result = "signal" }, about + "its service ended with signal"},
		"the timer is silent":     {func(h *facts.Host) { h.Renewal.At = statusTime.Add(-time.Hour) }, about + "its timer has not run since"},
		"the master was off":      {func(h *facts.Host) { h.Renewal.At, h.Uptime = statusTime.Add(-time.Hour), units.Seconds(time.Minute) }, ""},
		"one waits for a window":  {expiring("/peer.crt", 92*day), ""},
		"it has failed for a day": {func(h *facts.Host) { h.Renewal.Err, h.Renewal.FailingSince = "no", statusTime.Add(-day) }, about + "no"},
		"a new timer has not run yet": {func(h *facts.Host) {
			h.Renewal.At = time.Time{}
			expiring("/peer.crt", 90*day)(h)
		}, about + "/peer.crt is overdue"},
		"a kubelet is not late": {expiring(certs.KubeletClient, 40*day), ""},
		"an old API server":     {func(h *facts.Host) { h.APIServerAge = 1010 * day }, "cp-1: its API server has run for almost three years"},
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

func TestRenewalsThatKeepFailingAreAProblem(t *testing.T) {
	const day = 24 * time.Hour
	late := []facts.Expiry{{File: "/peer.crt", NotAfter: statusTime.Add(90 * day)}}
	for want, is := range map[string]func(*facts.Host){
		"no leader":               func(h *facts.Host) { h.Renewal.Err, h.Renewal.FailingSince = "no leader", statusTime.Add(-3*day) },
		"its timer has not run":   func(h *facts.Host) { h.Renewal.At = statusTime.Add(-3 * day) },
		"/peer.crt is overdue":    func(h *facts.Host) { h.Certificates = late },
		"its timer is missing: r": func(h *facts.Host) { h.Certificates, h.Renewal = late, &facts.Renewal{Timer: "missing"} },
	} {
		st := healthyStatus(func(st *Status) {
			h := &st.Hosts[0]
			st.details.Lifetime, h.Uptime, h.Renewal = 365*day, units.Seconds(9*day), &facts.Renewal{Timer: "active", At: statusTime}
			is(h)
		})
		named := len(st.Problems) == 1 && strings.HasPrefix(st.Problems[0], "cp-1: automatic renewal of certificates: "+want)
		if st.State != quorum.Degraded || !named || len(st.Causes) != 1 || st.Causes[0].Kind != "unprotected" {
			t.Errorf("%s: %s, problems %q, causes %+v", want, st.State, st.Problems, st.Causes)
		}
	}
}

func TestACertificateInItsLastWeekIsAProblem(t *testing.T) {
	const day = 24 * time.Hour
	for lifetime, want := range map[time.Duration]quorum.State{365 * day: quorum.Degraded, 7 * day: quorum.Pass} {
		st := healthyStatus(func(st *Status) {
			st.Quorum.Numbers, st.Quorum.Proven = quorum.Numbers{Voters: 3, Quorum: 2, Healthy: 3, CanLose: 1}, true
			end := statusTime.Add(2 * day)
			st.Hosts[1].Certificates = []facts.Expiry{{File: "/pki/apiserver.crt", NotBefore: end.Add(-lifetime), NotAfter: end}}
			st.Hosts[1].Expires = &st.Hosts[1].Certificates[0]
		})
		blocked := slices.ContainsFunc(st.Operations, func(d quorum.Decision) bool { return strings.Contains(d.Reason, "certificate") })
		if st.State != want || blocked {
			t.Errorf("two days left of %s: %s, with the operations %+v", lifetime, st.State, st.Operations)
		}
	}
}
