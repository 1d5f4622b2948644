package rotate

import (
	"slices"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/machine/keyring"
)

// steps returns the rings that all masters must have, one after the other.
func (k keyKind) steps(masters []keyHolder, finish bool) ([]keyring.Ring, error) {
	if ring, late := catchUp(masters); late != "" && finish {
		return nil, &failure.ConflictError{
			What: late + " has missed a rotation of the " + k.name, Why: "it has gone back to an earlier copy of its disk",
			Run: k.beginCommand + ", then " + k.finishCommand,
		}
	} else if late != "" {
		return []keyring.Ring{ring}, nil
	}
	waiting := slices.IndexFunc(masters, func(m keyHolder) bool { return m.ring.HasNext() })
	if err := k.requireInStep(masters, waiting >= 0); err != nil {
		return nil, err
	}
	ring := masters[max(waiting, 0)].ring
	if finish {
		ring.Former = nil
		return []keyring.Ring{ring}, k.requireNewKeyInUse(masters)
	}
	if waiting >= 0 {
		for _, m := range masters {
			ring = ring.WithFormer(m.ring.Former...)
		}
		if slices.ContainsFunc(masters, func(m keyHolder) bool { return m.ring.Current.Is(ring.Next) }) {
			return []keyring.Ring{ring.Promoted()}, nil
		}
		return []keyring.Ring{ring, ring.Promoted()}, nil
	}
	if slices.ContainsFunc(masters, func(m keyHolder) bool { return !m.ring.Equal(ring) }) {
		return nil, &failure.ConflictError{
			What: "some masters have an old " + k.name + " that others lack", Why: "a run with --finish, or a restore, was interrupted", Run: k.finishCommand,
		}
	}
	// A restore brings retired keys back. That is no rotation to resume: the current key may have leaked.
	if slices.ContainsFunc(ring.Former, func(k keyring.Key) bool { return !slices.ContainsFunc(masters[0].retired, k.Is) }) {
		return []keyring.Ring{ring}, nil
	}
	var err error
	ring.Next, err = k.New(ring.Current)
	return []keyring.Ring{ring, ring.Promoted()}, err
}

// catchUp names a master that has missed a rotation, or "". The ring for all masters then has the newer key, and
// accepts that master's too, because it may have used them since.
func catchUp(masters []keyHolder) (ring keyring.Ring, late string) {
	for _, a := range masters {
		for _, b := range masters {
			if keyring.Behind(a.ring, b.ring) && (late == "" || keyring.Behind(ring, b.ring)) {
				ring, late = b.ring, a.name
			}
		}
	}
	for _, m := range masters {
		ring = ring.WithFormer(m.ring.Keys()...)
	}
	return ring, late
}

// requireInStep refuses masters that no rotation would leave as they are.
func (k keyKind) requireInStep(masters []keyHolder, switching bool) error {
	for i, a := range masters {
		for _, b := range masters[:i] {
			if !keyring.Compatible(a.ring, b.ring) || !switching && !a.ring.Current.Is(b.ring.Current) {
				return &failure.ConflictError{
					What: b.name + " and " + a.name + " differ in their " + k.name,
					Why:  "one of them was changed by hand, or has gone back to an earlier copy of its disk",
					Run:  "make its files identical on all masters, keeping every key; then the same command again",
				}
			}
		}
	}
	return nil
}

func (k keyKind) requireNewKeyInUse(masters []keyHolder) error {
	for _, m := range masters {
		why := "the first run was interrupted"
		if m.unloaded {
			why = "its API server has not restarted since its files changed"
		} else if !m.ring.HasNext() {
			continue
		}
		return &failure.ConflictError{What: m.name + " may not use the new " + k.name + " yet", Why: why, Run: k.beginCommand + ", then " + k.finishCommand}
	}
	return nil
}
