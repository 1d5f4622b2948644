package inventory

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestCertificates(t *testing.T) {
	with := func(fields string) string { return "  certificates: {" + fields + "}\n  software:\n" }
	const hint = "; its times are in UTC, and it names no time zone"
	for _, r := range []row{
		{name: "renewal", with: with("autoRenew: true")},
		{name: "a window", with: with(`autoRenew: true, window: "Sat,Sun 22:00-04:00"`)},
		{name: "turned off, with its window", with: with(`autoRenew: false, window: "02:00-05:00"`)},
		{name: "a window alone", with: with(`window: "02:00-05:00"`)},
		{name: "a time zone", with: with(`autoRenew: true, window: "02:00-05:00 CET"`),
			want: `f:26:43: spec.certificates.window: "02:00-05:00 CET" is no window; write "22:00-04:00" or "Sat,Sun 02:00-05:00"` + hint},
		{name: "no time", with: with(`autoRenew: true, window: "22:00-25:00"`),
			want: `f:26:43: spec.certificates.window: "22:00-25:00" needs two different times from 00:00 to 24:00` + hint},
		{name: "no day", with: with(`autoRenew: true, window: "Caturday 2-5"`),
			want: `f:26:43: spec.certificates.window: "caturday" is no day; write Mon, Tue, Wed, Thu, Fri, Sat or Sun` + hint},
		{name: "too short", with: with(`autoRenew: true, window: "23:45-00:15"`),
			want: `f:26:43: spec.certificates.window: is open for only 30m0s; want an hour or more, so that every master gets its turn`},
		{name: "no time for turns", with: "  kubeadm: {clusterConfiguration: {certificateValidityPeriod: 1m}}\n" + with("autoRenew: true"),
			want: `f:26:63: spec.kubeadm.clusterConfiguration.certificateValidityPeriod: 1m0s is too short for the masters to renew in turn; want 3m or more`},
	} {
		r.old = "  software:\n"
		r.run(t)
	}
}

func TestInitAsksForRenewal(t *testing.T) {
	if c := mustParse(t, "f", string(Example())); !c.Spec.Certificates.AutoRenew || c.CertificateLifetime() != 365*day {
		t.Errorf("%+v, for %s", c.Spec.Certificates, c.CertificateLifetime())
	}
}

func TestRenewalIsOnUnlessItIsTurnedOff(t *testing.T) {
	for fields, want := range map[string]struct {
		renews, byDefault bool
		written           string
	}{
		"":                      {true, true, `{}`},
		`window: "02:00-05:00"`: {true, true, `{"window":"02:00-05:00"}`},
		"autoRenew: true":       {true, false, `{"autoRenew":true}`},
		"autoRenew: false":      {false, false, `{"autoRenew":false}`},
	} {
		text := strings.Replace(string(Example()), "  certificates:\n    autoRenew: true\n", "  certificates: {"+fields+"}\n", 1)
		c := mustParse(t, "f", text).Spec.Certificates
		written, err := json.Marshal(c)
		if err != nil || c.AutoRenew != want.renews || c.ByDefault() != want.byDefault || string(written) != want.written {
			t.Errorf("%q: %+v is written as %s; %v", fields, c, written, err)
		}
	}
}
