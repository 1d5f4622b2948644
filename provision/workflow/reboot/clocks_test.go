package reboot

import (
	"slices"
	"strconv"
	"testing"
	"time"
)

func TestCommonOffset(t *testing.T) {
	const h, s = time.Hour, time.Second
	for name, row := range map[string]struct {
		offsets []time.Duration
		want    time.Duration
	}{
		"all hosts agree, and this machine does not": {[]time.Duration{h, h + s, h + 2*s}, h},
		"one host has a flat battery":                {[]time.Duration{-900 * h, 0, s}, 0},
		"most hosts outvote this machine":            {[]time.Duration{0, h, h}, h},
		"of two hosts, this machine sides with one":  {[]time.Duration{-h, 5 * s}, 5 * s},
		"no host answers":                            {nil, 0},
	} {
		offsets := map[string]time.Duration{}
		for i, offset := range row.offsets {
			offsets[strconv.Itoa(i)] = offset
		}
		if got := commonOffset(offsets); got != row.want {
			t.Errorf("%s: %s, want %s", name, got, row.want)
		}
	}
}

func TestParsePeers(t *testing.T) {
	const out = "0      0      198.51.100.21:22 198.51.100.31:50022\n0 52 [::ffff:198.51.100.21]:22 [::ffff:203.0.113.7]:4711 \n0 0 [fd00::21]:22 [fd00::31]:9\nss: a warning\n"
	if got, want := parsePeers(out), []string{"198.51.100.31", "203.0.113.7", "fd00::31"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
