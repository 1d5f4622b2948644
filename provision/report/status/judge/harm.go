package judge

import (
	"cmp"
	"slices"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

// harm is what may follow from a warning. The worst is the highest, and most warnings have the zero value.
type harm int

const (
	onlySlow harm = iota - 1
	needsLook
	endsInOutage // or in one that nobody hears of
	losesData    // after the next fault
	misleads     // all else that status says may be wrong
)

// risking gives a harm to the warnings that these judgements add.
func (c *evaluation) risking(h harm, judgements ...func()) {
	before := len(c.Warnings)
	for _, judge := range judgements {
		judge()
	}
	for _, text := range c.Warnings[before:] {
		c.harms[text] = h
	}
}

func harmOfCrossing(x quorum.Crossing) harm {
	switch {
	case x.Refuse == 0: // no value blocks anything
		return onlySlow
	case x.What == ClockOffset:
		return needsLook
	}
	return endsInOutage
}

// orderWarnings puts the most harmful first.
func (c *evaluation) orderWarnings() {
	for _, x := range c.Crossed {
		c.harms[x.Text] = harmOfCrossing(x)
	}
	slices.SortStableFunc(c.Warnings, func(a, b string) int { return cmp.Compare(c.harms[b], c.harms[a]) })
}
