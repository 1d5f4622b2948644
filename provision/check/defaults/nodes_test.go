package defaults

import (
	"strings"
	"testing"
)

func TestShortage(t *testing.T) {
	smallest := load{memory: 1700, reservedMemory: 277, reservedCPU: 70, podProcesses: 3250, availableMemory: 600, busiestPod: 40}
	busy, leaking := smallest, smallest
	busy.busiestPod, leaking.availableMemory = 1700, 400
	for _, row := range []struct {
		about     string
		is        load
		requested room
		want      string
	}{
		{"the smallest master with its own pods", smallest, room{(768 + 240) << 20, 1050}, ""},
		{"memory that is promised", smallest, room{1400 << 20, 1050}, "1323 MiB would be left"},
		{"CPU that is promised", smallest, room{0, 1950}, "1930m would be left"},
		{"memory that is used", leaking, room{}, "only 400 MiB"},
		{"many threads", busy, room{}, "1700 threads"},
	} {
		if got := row.is.shortage(row.requested, room{1600 << 20, 2000}); (got == "") != (row.want == "") || !strings.Contains(got, row.want) {
			t.Errorf("%s: got %q, want %q", row.about, got, row.want)
		}
	}
}
