package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd/diskspace"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/step/snapshot/onmasters"
	"github.com/ha-install/ha-install/provision/step/spare"
)

// safetyReuse is the age up to which a rerun keeps the backup of the current data. It is short, because a restore discards that data.
const safetyReuse = time.Hour

// backupCurrentData backs up the current data. If no member can provide a snapshot, the
// directories kept on the masters are the only copy.
func (r *InPlace) backupCurrentData() phase.Phase {
	return phase.Phase{
		Name: "backup",
		// The state that an interrupted run left is not worth a backup.
		Done: func(ctx context.Context) (bool, error) {
			if !r.Resumed && !r.SourceIsCurrent && !snapshot.Possible(r.etcdBefore) {
				phase.Tell(ctx, "no member can give a snapshot of the current data: the directories kept on the masters are the only copy")
			}
			return r.Resumed || r.SourceIsCurrent || !snapshot.Possible(r.etcdBefore), nil
		},
		Do: func(ctx context.Context) error {
			change := onmasters.Change{
				Name: "restore", Reuse: safetyReuse, Reserve: diskspace.ForRestore(r.Source.Size),
				Reads: backup.Name(r.Source.Manifest.Time), NoQuorum: !r.etcdBefore.State.HasQuorum(),
			}
			_, err := snapshot.BeforeChange(ctx, r.Session, r.Backup.BeforeRepair(), change, nil)
			if err != nil && !r.etcdBefore.State.HasQuorum() {
				phase.Tell(ctx, fmt.Sprintf("no backup of the current data; the directories kept on the masters are the only copy: %v", err))
				return ctx.Err()
			}
			return err
		},
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeRun, Name: "backup", Text: "of what is there now, to " + r.Backup.Place()}),
	}
}

// endpointMoves is true during an interrupted change of the endpoint. Its new balancers may not exist yet,
// and it waits for the restore.
func (r *InPlace) endpointMoves() bool {
	return r.EndpointChange() != nil && r.EndpointChange().Stage == state.EndpointMoving
}

// readmit leaves the drains to such a change if its balancers cannot all be asked. Those on a sick
// balancer end by themselves.
func (r *InPlace) readmit() phase.Phase {
	p := balancer.ReadmitAll(r.Session)
	noneDrained := p.Done
	p.Done = func(ctx context.Context) (bool, error) {
		done, err := noneDrained(ctx)
		if err != nil && (r.endpointMoves() || r.balancers.some) {
			return true, ctx.Err()
		}
		return done, err
	}
	return p
}

// verifyRestored runs apply's final checks on the hosts that remain by then.
func (r *InPlace) verifyRestored() phase.Phase {
	return spare.WatchingGate(r.Session, controlplane.Verify(r.Kit), r.finalChecks)
}

// finalChecks cannot ask for the VIP's holder or for every backend once a balancer or a master is missing.
func (r *InPlace) finalChecks() []phase.Check {
	masters := r.Remaining(r.Cluster.ControlPlanes())
	whole := r.PartialResume == nil && len(masters) == len(r.Cluster.ControlPlanes())
	balanced := !r.endpointMoves() && !r.balancers.some && !r.balancers.noEndpoint
	if whole && balanced {
		return controlplane.Verify(r.Kit).Gate
	}
	checks := []phase.Check{gate.QuorumWith(r.Session, r.WantedHealth())}
	for _, ih := range masters {
		checks = append(checks, gate.ComponentsHealthy(r.Session, ih))
		if balanced {
			checks = append(checks, balancer.BackendUp(r.Session, ih))
		}
	}
	checks = append(checks, gate.LeadersElected(r.Session))
	return append(checks, r.ifEndpoint(gate.NodesReady(r.Session))...)
}

// tryControllers creates, scales and deletes a Deployment, because controllers may still
// hold state from before the restore.
func (r *InPlace) tryControllers() phase.Phase {
	return phase.Phase{
		Name: "try-controllers",
		Do: r.WithAPI(func(ctx context.Context, client *kube.Client) error {
			image, _ := inputs.ProbeImage(r.Session) // a restore must work without it
			if r.balancers.noEndpoint {
				return nil
			}
			if image == "" {
				phase.Tell(ctx, "the test pods were only scheduled, not started: no bundle with a probe image is available")
			} else if errors.As(r.networkOfBackup(ctx), new(*failure.ConflictError)) { // the last step reports it
				image = ""
			}
			return client.TryControllers(ctx, image, inventory.HostNames(r.Remaining(r.Cluster.Nodes())), phase.Sayer(ctx), phase.Teller(ctx))
		}),
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeObject, Name: "a Deployment in a namespace of its own",
			Text: "made, scaled and deleted again",
		}),
	}
}

// report prints the result, including the data loss.
func (r *InPlace) report() phase.Phase {
	return phase.Phase{Name: "report", Gate: []phase.Check{{Name: "the report", Run: func(ctx context.Context) error {
		n := r.Note
		var b strings.Builder
		fmt.Fprintf(&b, "restored  %s\nlost      %s\netcd      cluster %s, previously %s; revisions continue above %d", r.Source.Dir, n.LossText(), n.After,
			clusterIDOrUnknown(n.Before), r.Source.Manifest.Snapshot.Revision+n.Bump)
		fmt.Fprintf(&b, "\nkept      on each master: %s.ha-install-*; delete it when you no longer need it", layout.EtcdMemberDir)
		for _, name := range r.Skipped {
			if ih, _ := r.FullCluster.HostByName(name); ih.Role != inventory.RoleWorker {
				continue
			}
			if slices.Contains(r.Outside, name) {
				fmt.Fprintf(&b, "\noutside   %s: it is no Node; ha-install apply INVENTORY joins it", name)
				continue
			}
			fmt.Fprintf(&b, "\naway      %s: restart its kubelet when it is back", name)
			if r.Cluster.BalancesLocally() {
				b.WriteString(", and run ha-install apply INVENTORY, which updates its balancer")
			}
		}
		if nodes, _ := r.readUnlisted(ctx); len(nodes) > 0 { // a restore must not fail for a notice
			fmt.Fprintf(&b, "\nunlisted  %s: not in the inventory; restart their kubelets, or delete the Nodes if the hosts are gone", nodes)
		}
		if r.nodesUnknown {
			b.WriteString("\nwarning   " + unknownNodes)
		}
		if len(r.withFormerKeys) > 0 {
			b.WriteString("\nnext      " + retireAgain + ": the restored Secrets are encrypted with a former key")
		}
		if r.fromOtherVersion() {
			b.WriteString("\nnext      ha-install upgrade INVENTORY: CoreDNS, kube-proxy and kubeadm's ConfigMaps have the backup's version")
		}
		if !n.FromSurvivor() { // a survivor has all Nodes
			b.WriteString("\nnext      ha-install apply INVENTORY, which applies the inventory to Nodes that are missing from the backup")
			if len(r.Lost) > 0 {
				b.WriteString(";\n          run it only after " + strings.Join(r.Lost, ", ") + " have joined again, or have left the inventory")
			}
		}
		phase.TellData(ctx, b.String(), phase.Data{"restore": n})
		return nil
	}}}}
}

func clusterIDOrUnknown(id quorum.MemberID) string {
	if id == 0 {
		return "not known"
	}
	return id.String()
}

// alreadyRestored is the only phase of a run that has nothing to do.
func (r *InPlace) alreadyRestored() phase.Phase {
	return phase.Phase{Name: "report", Gate: []phase.Check{{Name: "the report", Run: func(ctx context.Context) error {
		n := r.restored
		phase.TellData(ctx, fmt.Sprintf("%s was restored at %s, by %s; nothing was changed\nto restore it again and lose all later writes, use --again", r.Source.Dir, n.Began.Format(time.DateTime+"Z"), n.By), phase.Data{"restore": *n})
		return nil
	}}}}
}
