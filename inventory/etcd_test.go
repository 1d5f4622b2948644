package inventory

import "testing"

func TestDefragmentWindow(t *testing.T) {
	with := func(text string) string { return "  etcd: {defragmentWindow: \"" + text + "\"}\n  software:\n" }
	const at = "f:26:28: spec.etcd.defragmentWindow: "
	for _, r := range []row{
		{name: "a window", with: with("Sun 03:00-05:00")},
		{name: "no window", with: with("weekly"),
			want: at + `"weekly" is no window; write "22:00-04:00" or "Sat,Sun 02:00-05:00"; its times are in UTC, and it names no time zone`},
		{name: "too short", with: with("03:00-03:30"), want: at + "is open for only 30m0s; want an hour or more, so that every master gets its turn"},
	} {
		r.old = "  software:\n"
		r.run(t)
	}
}
