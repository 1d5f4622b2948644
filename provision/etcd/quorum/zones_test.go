package quorum

import (
	"fmt"
	"testing"
)

// inZones has a healthy voter cp-N in the zone of each letter. A capital letter is a dead voter, and "?" has no zone.
func inZones(letters string) (Verdict, map[string]string) {
	var names []string
	zoneOf := map[string]string{}
	for i, letter := range letters {
		if names = append(names, name(i+1)); letter != '?' {
			zoneOf[name(i+1)] = string(letter | ' ')
		}
	}
	v := AllHealthy(names)
	v.State = Pass
	for i, letter := range letters {
		v.Members[i].ID, v.Members[i].Healthy = MemberID(i+1), letter < 'A' || letter > 'Z'
	}
	return v, zoneOf
}

func TestWhichZonesMayFail(t *testing.T) {
	for letters, want := range map[string]string{
		"abc":     "any one may fail: a, b, c",
		"aabbc":   "any one may fail: a, b, c",
		"aaabbcc": "any one may fail: a, b, c",
		"aab":     "b may fail, but not a",
		"aaabc":   "b or c may fail, but not a",
		"aabc":    "b or c may fail, but not a",
		"aabb":    "no zone may fail",
		"aaa":     "no zone may fail",
		"Abc":     "a may fail, but not b or c",
		"aAbbc":   "a or c may fail, but not b",
		"ab?":     "no zone may fail",
	} {
		v, zoneOf := inZones(letters)
		if got := ProjectZones(v, zoneOf, nil).Summary(); got != want {
			t.Errorf("%s: %s; want: %s", letters, got, want)
		}
	}
}

func TestAZoneWithAllBalancersMustNotFail(t *testing.T) {
	v, zoneOf := inZones("abc")
	zoneOf["lb-1"], zoneOf["lb-2"], zoneOf["lb-3"] = "d", "d", "a"
	if got := fmt.Sprint(ProjectZones(v, zoneOf, []string{"lb-1", "lb-2"}).Critical()); got != "[losing d loses the endpoint: no balancer would be left]" {
		t.Error(got)
	}
	if got := ProjectZones(v, zoneOf, []string{"lb-1", "lb-3"}).Critical(); len(got) > 0 {
		t.Error(got)
	}
}

func TestZonesThatARemovalPutsAtStake(t *testing.T) {
	for letters, want := range map[string]string{ // the first voter goes
		"aabc":  "[]",
		"baac":  "[]", // a could not fail before either
		"aabbc": "[losing b loses quorum: it needs 3 of the 4 voters, and 2 would be left]",
		"abcde": "[]",
	} {
		v, zoneOf := inZones(letters)
		if got := fmt.Sprint(ZonesAtStake(v, Operation{Kind: OpRemoveLive, ID: 1}, zoneOf)); got != want {
			t.Errorf("%s: %s, want %s", letters, got, want)
		}
	}
}
