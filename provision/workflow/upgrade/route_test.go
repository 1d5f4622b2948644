package upgrade

import (
	"reflect"
	"slices"
	"testing"

	"github.com/ha-install/ha-install/provision/software/release"
)

func TestMinorsBeforeTheTarget(t *testing.T) {
	at := func(minor int) release.Version { return release.Version{Major: 1, Minor: minor, Patch: 2} }
	for _, tt := range []struct {
		name                            string
		masters, configured, worker, to int
		want                            []int
		unfinished                      bool
	}{
		{"the same minor", 36, 36, 36, 36, nil, false},
		{"a downgrade", 36, 35, 35, 35, nil, false},
		{"the next minor", 36, 36, 36, 37, nil, false},
		{"two minors", 35, 35, 35, 37, []int{36}, false},
		{"four minors", 33, 33, 33, 37, []int{34, 35, 36}, false},
		{"killed after the masters of a step", 36, 35, 35, 37, []int{36}, true},
		{"killed after a step", 36, 36, 35, 37, nil, false},
		{"killed before the workers that a step must take along", 36, 36, 33, 37, []int{36}, true},
		{"killed in the last step", 37, 36, 35, 37, nil, false},
	} {
		s := standing{masters: at(tt.masters), configured: at(tt.configured), workers: []release.Version{at(tt.worker)}}
		if got, unfinished := s.minorsBefore(at(tt.to)); !slices.Equal(got, tt.want) || unfinished != tt.unfinished {
			t.Errorf("%s: %v, unfinished %t; want %v, %t", tt.name, got, unfinished, tt.want, tt.unfinished)
		}
	}
}

func TestWithSettingLeavesTheInventoryAlone(t *testing.T) {
	settings := func() map[string]any {
		return map[string]any{"dns": "x", "etcd": map[string]any{"local": map[string]any{"dataDir": "/d"}}}
	}
	given := settings()
	want := map[string]any{"dns": "x", "etcd": map[string]any{"local": map[string]any{"dataDir": "/d", "imageTag": "1"}}}
	if got := withSetting(given, "etcd.local.imageTag", "1"); !reflect.DeepEqual(got, want) || !reflect.DeepEqual(given, settings()) {
		t.Errorf("got %v, and the inventory has %v", got, given)
	}
}
