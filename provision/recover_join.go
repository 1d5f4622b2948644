package provision

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/provision/phase"
)

// join runs the apply stages to join bare masters, and reports the masters still missing.
func (rc *recovery) join(ctx context.Context, run *phase.Runner) error {
	if without := rc.facts.without; rc.way == WayFinish && len(without) > 0 {
		return run.Run(ctx, absent(without, "They are members of the new cluster but do not vote.\n"+thoseOff(without[0])))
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
		if err := a.findFirst(ctx); err != nil {
			return err
		}
		if err := run.Run(ctx, a.stages(Hooks{})); err != nil {
			return err
		}
	}
	if len(empty) > 0 {
		if err := run.Run(ctx, absent(empty, "They are members, but their data is gone: ha-install replace INVENTORY "+empty[0])); err != nil {
			return err
		}
	}
	gone := append(away, unfit...)
	switch {
	case len(gone) == 0:
		return nil
	case !rc.way.remakes() && (rc.note == nil || !rc.note.Done):
		return run.Run(ctx, absent(gone, "The cluster is unchanged, and they are still members.\n"+thoseOff(gone[0])))
	}
	return run.Run(ctx, absent(gone, fmt.Sprintf("The cluster has %d of %d masters. Reinstall the missing hosts, then join them with ha-install apply INVENTORY.\nA host that returns with its old data cannot rejoin: ha-install recover INVENTORY moves that data aside and joins it",
		len(rc.facts.masters)-len(gone), len(rc.facts.masters))))
}

// thoseOff says what to run for masters that are members but do not vote.
func thoseOff(name string) string {
	return "If a host is only off: power it on, then ha-install recover INVENTORY. If it is lost: ha-install replace INVENTORY " + name
}

// absent reports the missing hosts and what to do about them.
func absent(names []string, text string) []phase.Stage {
	return []phase.Stage{phase.One(says("missing", "missing: "+strings.Join(names, ", ")+". "+text, phase.Data{"missing": names}))}
}

// says returns a phase that only prints a message.
func says(name, text string, data phase.Data) phase.Phase {
	return phase.Phase{Name: name, Gate: []phase.Check{{Name: name, Run: func(ctx context.Context) error {
		phase.TellData(ctx, text, data)
		return nil
	}}}}
}

// balancersHere requires all balancers to be reachable. An absent one would not learn of
// new masters. Its peers would drop it, and both sides would hold the VIP.
func (rc *recovery) balancersHere() error {
	for _, ih := range rc.whole.Balancers() {
		if _, here := rc.Cluster.HostByName(ih.Name); !here {
			return errors.New("the balancer " + ih.Name + " cannot be reached: masters cannot join without it\nrun: bring it back, then ha-install apply INVENTORY")
		}
	}
	return nil
}
