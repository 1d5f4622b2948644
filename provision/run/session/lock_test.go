package session

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/remote/host"
)

func TestLockNeedsMajorityOfMasters(t *testing.T) {
	for _, row := range []struct {
		name  string
		fresh []bool // by master
		want  bool
	}{
		{"one of one", []bool{true}, true},
		{"none of one", []bool{false}, false},
		{"one of two is not a majority", []bool{true, false}, false},
		{"two of three, the third reboots", []bool{true, false, true}, true},
		{"one of three", []bool{false, false, true}, false},
		{"two of four is not a majority", []bool{true, true, false, false}, false},
		{"three of five", []bool{true, true, false, false, true}, true},
	} {
		l := &clusterLock{journal: newJournal(), held: map[string]host.Lock{}}
		for i, fresh := range row.fresh {
			name := string(rune('a' + i))
			l.masters = append(l.masters, name)
			l.held[name] = heldLock{fresh: fresh}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		err := l.confirm(ctx)
		cancel()
		if (err == nil) != row.want {
			t.Errorf("%s: %v", row.name, err)
		}
		if err != nil && !errors.Is(err, host.ErrConnectionLost) {
			t.Errorf("%s: %v", row.name, err)
		}
	}
}

// heldLock is a lock with a given epoch and freshness.
type heldLock struct {
	host.Lock
	fresh bool
	epoch string
}

func (h heldLock) Fresh() bool { return h.fresh }

func (h heldLock) Epoch() string { return h.epoch }

func TestEpochsNeverGoBackwards(t *testing.T) {
	for _, row := range []struct {
		name string
		on   []string
		want int
	}{
		{"bare hosts", []string{"0", "0"}, 1},
		{"all have the last one", []string{"7.x", "7.x"}, 8},
		{"one missed an epoch", []string{"7.x", "9.y", "8.z"}, 10},
		{"one was reinstalled", []string{"0", "9.y"}, 10},
		{"one is damaged", []string{"", "3.y"}, 4},
	} {
		l := &clusterLock{held: map[string]host.Lock{}}
		for i, e := range row.on {
			l.held[string(rune('a'+i))] = heldLock{epoch: e}
		}
		if got := l.nextEpoch(); got != row.want {
			t.Errorf("%s: %d, want %d", row.name, got, row.want)
		}
	}
}
