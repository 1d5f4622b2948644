package spread

import (
	"fmt"
	"testing"

	"github.com/ha-install/ha-install/provision/remote/host"
)

func TestChoose(t *testing.T) {
	files := []host.File{{Sum: "a", Size: 2}, {Sum: "b", Size: 1}}
	both, onlyB := map[string]string{"a": "/a", "b": "/b"}, map[string]string{"b": "/b"}
	for _, row := range []struct {
		says   string
		others []*peer
		failed int // with this many of the first others
		want   string
	}{
		{"the first host gets all from the operator", nil, 0, "operator 2"},
		{"what is on its way is not sent again", []*peer{{coming: map[string]bool{"a": true, "b": true}}}, 0, "wait 0"},
		{"what no host has comes first", []*peer{{has: onlyB}}, 0, "operator 1"},
		{"the host with most sends", []*peer{{has: onlyB}, {has: both}}, 0, "1 2"},
		{"the less busy host sends", []*peer{{has: both, sending: 1}, {has: both}}, 0, "1 2"},
		{"a full sender is awaited", []*peer{{has: both, sending: receiversAtOnce}}, 0, "wait 0"},
		{"a master is spared while another host has the files", []*peer{{has: both, runsEtcd: true}, {has: both, sending: receiversAtOnce}}, 0, "wait 0"},
		{"a master sends what only it has", []*peer{{has: both, runsEtcd: true}, {has: onlyB}}, 0, "0 1"},
		{"a master serves one host at a time", []*peer{{has: both, runsEtcd: true, sending: 1}}, 0, "wait 0"},
		{"a broken sender is not asked", []*peer{{has: both, broken: true}}, 0, "operator 2"},
		{"after one unreachable sender another is tried", []*peer{{has: both, failed: true}, {has: both}}, 1, "1 2"},
		{"after two a host stops trying", []*peer{{}, {}, {has: both, succeeded: true}}, 2, "operator 2"},
		{"all stop where two failed and none succeeded", []*peer{{failed: true}, {failed: true}, {has: both}}, 0, "operator 2"},
		{"one success keeps the others trying", []*peer{{failed: true}, {failed: true}, {has: both, succeeded: true}}, 0, "2 2"},
	} {
		to := &peer{failedWith: map[*peer]bool{}}
		for i, p := range row.others {
			if p.address = fmt.Sprint(i); i < row.failed {
				to.failedWith[p] = true
			}
		}
		m, from := choose(append(row.others, to), to, files), "wait"
		if m.from != nil {
			from = m.from.address
		} else if len(m.files) > 0 {
			from = "operator"
		}
		if got := fmt.Sprint(from, " ", len(m.files)); got != row.want {
			t.Errorf("%s: got %q, want %q", row.says, got, row.want)
		}
	}
}
