package snapshot

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

func TestNextSnapshotSource(t *testing.T) {
	v := quorum.Verdict{State: quorum.Pass}
	for i, name := range []string{"cp-1", "cp-2", "cp-3"} {
		v.Members = append(v.Members, quorum.Member{ID: quorum.MemberID(i + 1), Name: name, Host: name, Role: quorum.Voter, State: quorum.MemberHealthy, Healthy: true, Leader: i == 0})
	}
	for prefer, want := range map[string]string{"": "cp-2", "cp-2": "cp-2", "cp-3": "cp-3", "cp-1": "cp-2", "cp-9": "cp-2"} {
		if m, err := nextSnapshotSource(v, prefer, nil); err != nil || m.Host != want {
			t.Errorf("with %q preferred: %s, want %s: %v", prefer, m.Host, want, err)
		}
	}
	failed := map[string]error{}
	for _, want := range []string{"cp-2", "cp-3", "cp-1"} {
		m, err := nextSnapshotSource(v, "", failed)
		if err != nil || m.Host != want {
			t.Fatalf("%s, want %s: %v", m.Host, want, err)
		}
		failed[want] = fmt.Errorf("%s: it died", want)
	}
	_, err := nextSnapshotSource(v, "", failed)
	for name := range failed {
		if err == nil || !strings.Contains(err.Error(), name+": it died") {
			t.Errorf("%v does not name %s", err, name)
		}
	}
	v.State = quorum.Split
	var q *quorum.Error
	if _, err := nextSnapshotSource(v, "", nil); !errors.As(err, &q) {
		t.Errorf("of a split cluster: %v", err)
	}
}
