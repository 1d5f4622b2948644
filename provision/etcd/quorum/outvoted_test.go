package quorum

import (
	"slices"
	"testing"
)

// restoredAlone makes a member a cluster of one. With etcdutl's defaults, it is also probed as a ghost at localhost.
func restoredAlone(i int, defaults bool) fault {
	return func(o *Observation) {
		own, id := listOf(i)[i-1], cluster
		if defaults {
			own.ID, own.PeerURLs, id = 77, []string{"http://localhost:2380"}, 900
		}
		v := healthyView(i, []Listed{own})
		v.First.ClusterID, v.First.MemberID, v.First.Leader = id, own.ID, own.ID
		v.Last = v.First
		o.Views[i-1] = v
		if defaults {
			v.Host, v.PeerURL = "", own.PeerURLs[0]
			o.Views = append(o.Views, v)
		}
	}
}

func TestTheMajorityOutvotesAMemberThatWasRestoredAlone(t *testing.T) {
	led := func(o *Observation) {
		for _, v := range o.Views {
			v.First.Leader, v.Last.Leader = 2, 2
		}
	}
	for _, i := range []int{1, 3} {
		for _, defaults := range []bool{true, false} {
			v := Assess(observed(3, led, restoredAlone(i, defaults)))
			if v.State != Split || v.ClusterID != cluster || v.Healthy != 2 || len(v.Members) != 3 || !slices.Equal(v.Outvoted(), []string{name(i)}) {
				t.Errorf("%s, defaults %t: %s of cluster %s, outvoted %q: %+v", name(i), defaults, v.State, v.ClusterID, v.Outvoted(), v.Members)
			}
		}
	}
	if v := Assess(observed(3, restoredAlone(1, true), leaderless(2), dead(3))); v.Outvoted() != nil {
		t.Errorf("one master outvotes %q", v.Outvoted())
	}
}
