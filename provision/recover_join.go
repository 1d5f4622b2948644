package provision

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/provision/phase"
)

// join has the bare masters join, by all that apply does, and says what is missing.
func (rc *recovery) join(ctx context.Context, run *phase.Runner) error {
	if without := rc.facts.without; rc.way == WayFinish && len(without) > 0 {
		return run.Run(ctx, absent(without, "They are members of the new cluster, and do not vote.\n"+thoseOff(without[0])))
	}
	var away, unfit, empty []string
	bare := false
	for _, m := range rc.facts.masters {
		switch {
		case m.away:
			away = append(away, m.name)
		case m.bare, m.returned:
			bare = true
		case m.lacks != "":
			unfit = append(unfit, m.name)
		case !rc.way.remakes() && !m.kept && (!m.data || m.foreign):
			empty = append(empty, m.name)
		}
	}
	if bare {
		if err := rc.balancersHere(); err != nil {
			return err
		}
		a, err := newApply(rc.Site)
		if err != nil {
			return err
		}
		defer a.close()
		if err := a.findFirst(ctx); err != nil {
			return err
		}
		if err := run.Run(ctx, a.stages()); err != nil {
			return err
		}
	}
	if len(empty) > 0 {
		if err := run.Run(ctx, absent(empty, "They are members, and their data are gone: ha-install replace INVENTORY "+empty[0])); err != nil {
			return err
		}
	}
	gone := append(away, unfit...)
	switch {
	case len(gone) == 0:
		return nil
	case !rc.way.remakes() && (rc.note == nil || !rc.note.Done):
		return run.Run(ctx, absent(gone, "The cluster is as it was, with them as members.\n"+thoseOff(gone[0])))
	}
	return run.Run(ctx, absent(gone, fmt.Sprintf("The cluster has %d of %d masters. Set them up anew, bare, and run ha-install apply INVENTORY: they join.\nOne that comes back as it was cannot merge: ha-install recover INVENTORY takes the old data off it, and has it join",
		len(rc.facts.masters)-len(gone), len(rc.facts.masters))))
}

// thoseOff is how to go on where masters are members and do not vote.
func thoseOff(name string) string {
	return "One that is only off: power it on, then ha-install recover INVENTORY. One that is lost: ha-install replace INVENTORY " + name
}

// absent says who is missing, and what becomes of them.
func absent(names []string, text string) []phase.Stage {
	return []phase.Stage{phase.One(says("missing", "missing: "+strings.Join(names, ", ")+". "+text, phase.Data{"missing": names}))}
}

// says is a phase that only tells something.
func says(name, text string, data phase.Data) phase.Phase {
	return phase.Phase{Name: name, Gate: []phase.Check{{Name: name, Run: func(ctx context.Context) error {
		phase.TellData(ctx, text, data)
		return nil
	}}}}
}

// balancersHere wants all balancers: one that was away would not know those that
// join, and those that are here would not know it, and both hold the VIP.
func (rc *recovery) balancersHere() error {
	for _, ih := range rc.whole.Balancers() {
		if _, here := rc.Cluster.HostByName(ih.Name); !here {
			return errors.New("the balancer " + ih.Name + " cannot be reached: no master joins without it\nrun: bring it back, then ha-install apply INVENTORY")
		}
	}
	return nil
}
