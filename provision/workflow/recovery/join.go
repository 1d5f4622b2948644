package recovery

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/spare"
	"github.com/ha-install/ha-install/provision/workflow/apply"
)

// joinBareMasters runs the apply stages to join bare masters, and reports the masters still
// missing.
func (rc *recovery) joinBareMasters(ctx context.Context, run *phase.Runner) error {
	if without := rc.facts.excluded; rc.way == WayFinish && len(without) > 0 {
		return run.Run(ctx, node.ReportMissing(without, "They are members of the new cluster but do not vote.\n"+offlineMemberAdvice(without[0])))
	}
	var away, unfit, empty []string
	bare := false
	for _, m := range rc.facts.masters {
		switch {
		case m.unreachable:
			away = append(away, m.name)
		case m.bare, m.returned:
			bare = true
		case m.missingFile != "":
			unfit = append(unfit, m.name)
		case !rc.way.rebuilds() && !m.oldDataAside && (!m.data || m.abandonedData):
			empty = append(empty, m.name)
		}
	}
	leftSickOut := rc.way.rebuilds() && len(rc.sick) > 0 // apply's steps refuse until such a master is cleaned
	if bare && rc.hasBalancer() && !leftSickOut {
		if err := rc.requireBalancers(); err != nil {
			return err
		}
		if err := rc.join(ctx, run); err != nil {
			return err
		}
	}
	if len(empty) > 0 {
		if err := run.Run(ctx, node.ReportMissing(empty, "They are members, but their data is gone: ha-install replace INVENTORY "+empty[0])); err != nil {
			return err
		}
	}
	gone := append(away, unfit...)
	switch {
	case len(gone) == 0:
		return nil
	case !rc.way.rebuilds() && (rc.note == nil || !rc.note.Done):
		return run.Run(ctx, node.ReportMissing(gone, "The cluster is unchanged, and they are still members.\n"+offlineMemberAdvice(gone[0])))
	}
	return run.Run(ctx, node.ReportMissing(gone, rejoinAdvice(gone, len(rc.facts.masters))))
}

// rejoinAdvice says how a rebuilt cluster gets its missing masters back.
func rejoinAdvice(gone []string, masters int) string {
	return fmt.Sprintf("The cluster has %d of %d masters.\n", masters-len(gone), masters) +
		"When the others are back, reinstalled or with their old data, join them: ha-install recover INVENTORY\n" +
		"If they are gone for good, list new masters in their place, and run: kubectl delete node " + strings.Join(gone, " ") +
		" && ha-install apply INVENTORY"
}

// join runs the stages of apply.
func (rc *recovery) join(ctx context.Context, run *phase.Runner) error {
	rc.CanSpare(spare.Worker)
	k, err := node.Open(ctx, rc.Session)
	if err != nil {
		return err
	}
	stages, err := apply.AfterRepair(ctx, k)
	if (rc.way.rebuilds() || rc.way == WayClean) && errors.As(err, new(*failure.ConflictError)) {
		return fmt.Errorf("the cluster has quorum, but no master could join: %w", err)
	}
	if err != nil {
		return err
	}
	return spare.RunApply(ctx, rc.Session, run, stages)
}

// offlineMemberAdvice says what to run for masters that are members but do not vote.
func offlineMemberAdvice(name string) string {
	return "If a host is only off: power it on, then ha-install recover INVENTORY. If it is lost: ha-install replace INVENTORY " + name
}

// hasBalancer is false if the run has left all balancers out. No master could join then, and its error names them.
func (rc *recovery) hasBalancer() bool {
	all := rc.Cluster.Balancers()
	return len(all) == 0 || len(rc.Remaining(all)) > 0
}

// requireBalancers requires all balancers to be reachable. An absent one would not learn of
// new masters. Its peers would drop it, and both sides would hold the VIP.
func (rc *recovery) requireBalancers() error {
	for _, ih := range rc.fullInventory.Balancers() {
		if _, here := rc.Cluster.HostByName(ih.Name); !here {
			text := "the balancer " + ih.Name + " cannot be reached: masters cannot join without it\nrun: bring it back, then ha-install recover INVENTORY"
			if ih.Role == inventory.RoleControlPlane {
				text += ". If it is lost for good: ha-install replace --with NEWHOST INVENTORY " + ih.Name
			}
			return errors.New(text)
		}
	}
	return nil
}

// mayGoOn passes an inventory with the endpoint that the cluster is leaving, unless masters must join:
// they would get only that one. During an interrupted operation, apply.AfterRepair keeps to the limit.
func (rc *recovery) mayGoOn() bool {
	if rc.Admission().Has(gatekeeper.OtherAddresses) && !rc.facts.quorum { // no way starts a member whose files have another address
		return false
	}
	return !rc.Admission().Has(gatekeeper.FormerEndpoint) || len(rc.facts.names(func(m recoveryMaster) bool { return m.bare || m.returned })) == 0
}
