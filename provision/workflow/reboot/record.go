package reboot

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/rejoin"
)

type record struct {
	state.Reboot
	stored bool // the masters have it already
}

// begin resumes the stored run if it has the same hosts. Otherwise it decides on new turns.
func (r *rollingReboot) begin(ctx context.Context) error {
	c := r.Cluster
	// Workers go first: a bad kernel shows there, where it costs no vote.
	hosts := slices.Concat(c.Workers(), c.ControlPlanes(), slices.DeleteFunc(c.Balancers(), isMaster))
	hosts = slices.DeleteFunc(hosts, func(ih inventory.Host) bool { return len(r.Hosts) > 0 && !slices.Contains(r.Hosts, ih.Name) })
	named := slices.Sorted(slices.Values(inventory.HostNames(hosts)))
	stored, err := state.RebootRecord.Decode(r.Admission().Records[state.RebootRecord.Path])
	stored = cmp.Or(stored, &state.Reboot{})
	waits := func(t state.RebootTurn) bool { return !t.Finished && r.LeftOut()[t.Host] == nil }
	if i := slices.IndexFunc(stored.Turns, waits); i >= 0 && err == nil {
		err = r.awaitEarlierReboot(ctx, stored.Turns[i].Host)
	}
	if err != nil {
		return err
	}
	if hosts, err = balancer.VIPHolderLast(ctx, r.Session, r.Remaining(hosts)); err != nil {
		return err
	}
	states, err := session.Gather(ctx, r.Session, hosts, func(ctx context.Context, ih inventory.Host, _ host.Host) (bootState, error) {
		return readBoot(ctx, r.On(ih.Name))
	})
	r.record = r.decideTurns(*stored, named, inventory.HostNames(hosts), states)
	return err
}

// decideTurns returns the record of a run on the hosts, in that order. A stored run on the same
// named hosts goes on, but it may have asked for less than this one: without --os-upgrade, or with
// --if-needed. The hosts that still owe something then get another turn, after the others.
func (o Options) decideTurns(stored state.Reboot, named, hosts []string, states map[string]bootState) record {
	next := record{Reboot: state.Reboot{Named: named}}
	resumes := slices.Equal(stored.Named, named)
	if resumes {
		next.Turns = slices.Clone(stored.Turns)
	}
	for _, name := range hosts {
		boot := states[name]
		wanted := !o.IfNeeded || boot.reason != ""
		isHost := func(t state.RebootTurn) bool { return t.Host == name }
		i, earlier := slices.IndexFunc(next.Turns, isHost), slices.IndexFunc(stored.Turns, isHost)
		switch {
		case i < 0 && (wanted || o.OSUpgrade || o.Script != nil || earlier >= 0 && !stored.Turns[earlier].Finished):
			next.Turns = append(next.Turns, state.RebootTurn{Host: name, Boot: boot.id})
		case i < 0 || !next.Turns[i].Finished:
		case o.OSUpgrade && !next.Turns[i].Updated, o.owesScript(next.Turns[i]), wanted && boot.id == next.Turns[i].Boot:
			// It keeps its boot ID, so a host that has rebooted does so again only for an update.
			again := state.RebootTurn{Host: name, Boot: next.Turns[i].Boot, Script: next.Turns[i].Script}
			next.Turns = append(slices.Delete(next.Turns, i, i+1), again)
		}
	}
	next.stored = resumes && slices.Equal(next.Turns, stored.Turns)
	return next
}

// waiting returns the hosts whose turn is not finished.
func (r *rollingReboot) waiting() (hosts []inventory.Host) {
	for _, t := range r.record.Turns {
		if ih, known := r.Cluster.HostByName(t.Host); known && !t.Finished {
			hosts = append(hosts, ih)
		}
	}
	return r.Remaining(hosts)
}

func (r *rollingReboot) turn(ih inventory.Host) *state.RebootTurn {
	return &r.record.Turns[slices.IndexFunc(r.record.Turns, func(t state.RebootTurn) bool { return t.Host == ih.Name })]
}

func (r *rollingReboot) writeRecord(ctx context.Context) error {
	return rejoin.Record(ctx, r.Session, state.RebootRecord, r.record.Reboot)
}

func (r *rollingReboot) startRecord() phase.Phase {
	return phase.Phase{
		Name: "record", Do: r.writeRecord,
		Done: func(ctx context.Context) (bool, error) {
			if r.record.stored {
				phase.Tell(ctx, fmt.Sprintf("resuming an earlier reboot: %d of %d hosts are left", len(r.waiting()), len(r.record.Turns)))
			}
			return r.record.stored, nil
		},
		Explain: explain(phase.ChangeFile, state.RebootRecord.Path, "lists the hosts, so that the same command resumes"),
	}
}

func (r *rollingReboot) recordFinished(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "record", Host: ih.Name,
		Do: func(ctx context.Context) error {
			r.turn(ih).Finished, r.turn(ih).Updated = true, r.OSUpgrade
			return r.writeRecord(ctx)
		},
		Explain: explain(phase.ChangeFile, state.RebootRecord.Path, "notes that "+ih.Name+" is finished"),
	}
}

func (r *rollingReboot) removeRecord() phase.Phase {
	return phase.Phase{
		Name:    "tidy",
		Do:      rejoin.Forget(r.Session, state.RebootRecord),
		Explain: explain(phase.ChangeClean, state.RebootRecord.Path, "is removed"),
	}
}

func explain(kind, name, text string) func(context.Context) ([]phase.Change, error) {
	return phase.Explains(phase.Change{Kind: kind, Name: name, Text: text})
}
