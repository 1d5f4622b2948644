package diskspace

import "testing"

func TestEvictionFollowsTheKubeletsOwnThresholds(t *testing.T) {
	const total = 1000 << 30
	for config, want := range map[string]int64{
		"":                                      150 << 30,
		"kind: KubeletConfiguration":            150 << 30,
		"evictionHard: {memory.available: 1Gi}": 0,
		"evictionHard: {memory.available: 1Gi}\nmergeDefaultEvictionSettings: true":        150 << 30,
		"evictionHard: {nodefs.available: 20Gi, imagefs.available: 1%}":                    20 << 30,
		"evictionHard: {nodefs.available: 100%, imagefs.available: 2.5%}":                  25 << 30,
		"evictionHard: {imagefs.available: 5%}\nevictionSoft: {nodefs.available: \"20%\"}": 200 << 30,
	} {
		if got := Eviction(total, []byte(config)); got != want {
			t.Errorf("%q: %d GiB, want %d", config, got>>30, want>>30)
		}
	}
}
