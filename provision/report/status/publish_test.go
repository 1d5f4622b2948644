package status

import (
	"reflect"
	"regexp"
	"testing"

	"sigs.k8s.io/randfill"

	"github.com/ha-install/ha-install/provision/report/status/facts"
)

func TestNoFactIsLostInPublishing(t *testing.T) {
	var seen facts.Cluster
	// The renewal timer's configuration and last defragmentation are judged while they are read.
	unpublished := regexp.MustCompile("^(Host)?Details$|^Quorum$|^RenewalConfig$|^Defragmentation$")
	fill := randfill.NewWithSeed(1).NilChance(0).NumElements(1, 1).SkipFieldsWithPattern(unpublished)
	for range 20 { // a bool is false half of the time
		fill.Fill(&seen)
		seen.Adopted, seen.Hosts[0].Late, seen.Quorum.Term = true, true, 7
		st := publish(seen)
		if back := st.facts(); !reflect.DeepEqual(back, &seen) {
			t.Fatalf("got %+v\nwant %+v", back, seen)
		}
	}
}
