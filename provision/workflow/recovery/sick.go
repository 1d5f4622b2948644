package recovery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/spare"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/timing"
)

// findSick notes the masters that a rebuild stops and leaves out, because they could not start again. Their data
// still counts. It notes none if no other master is left, or during a change of addresses. Those that only lack
// a program then get it back, and the rebuild refuses the others.
func (rc *recovery) findSick(ctx context.Context) {
	installed := slices.DeleteFunc(rc.Cluster.ControlPlanes(), func(ih inventory.Host) bool {
		m := rc.seen[ih.Name]
		return m.MissingFile != "" || m.Marker.CASHA256 == "" || m.Bare() || slices.Contains(rc.withoutProgram, ih.Name)
	})
	rc.sick = spare.Sick(ctx, rc.Session, installed)
	resumes := rc.note != nil && !rc.note.Done
	lastOnes := len(rc.sick) == len(installed) && len(rc.withoutProgram) == 0
	if lastOnes || rc.moved && !resumes {
		for _, ih := range installed {
			if spare.LacksProgram(rc.sick[ih.Name]) && !rc.Cluster.IsAdopted() {
				rc.withoutProgram = append(rc.withoutProgram, ih.Name)
			}
		}
		clear(rc.sick)
	} else if resumes {
		rc.repairForQuorum(installed)
	}
	for _, name := range rc.Admission().MissedRotation { // the others may reject its certificates
		rc.sick[name] = errors.New("it has CAs that the cluster has replaced")
	}
	for _, ih := range installed {
		if rc.moved && !rc.seen[ih.Name].Marker.Established { // the move has not given it its new address
			rc.sick[ih.Name] = errors.New("it has not finished joining")
		}
	}
	for _, name := range rc.atOldAddress {
		rc.sick[name] = errors.New("its files have a former address")
	}
}

// repairForQuorum notes the masters that lack a program, if an interrupted rebuild has no majority without them.
// Its members are fixed by then, so it cannot leave them out.
func (rc *recovery) repairForQuorum(installed []inventory.Host) {
	outside := func(ih inventory.Host) bool { return !rc.note.Includes(ih) }
	members, present := slices.DeleteFunc(rc.fullInventory.ControlPlanes(), outside), slices.DeleteFunc(slices.Clone(installed), outside)
	sound := slices.DeleteFunc(slices.Clone(present), func(ih inventory.Host) bool { return rc.sick[ih.Name] != nil })
	if len(sound)+len(rc.withoutProgram) > len(members)/2 || rc.Cluster.IsAdopted() {
		return
	}
	for _, ih := range present {
		if spare.LacksProgram(rc.sick[ih.Name]) {
			rc.withoutProgram = append(rc.withoutProgram, ih.Name)
			delete(rc.sick, ih.Name)
		}
	}
}

// repairSoftware gives programs back to the masters that the run cannot do without. apply would need all masters.
func (rc *recovery) repairSoftware() (stages []phase.Stage) {
	for _, ih := range rc.Cluster.ControlPlanes() {
		if !slices.Contains(rc.withoutProgram, ih.Name) {
			continue
		}
		p := phase.Phase{
			Name: "repair-software", Host: ih.Name,
			Do:      func(ctx context.Context) error { return rc.installSoftware(ctx, ih) },
			Explain: phase.Explains(phase.Change{Kind: phase.ChangeRun, Name: "the missing programs", Text: "installed as by apply"}),
		}
		if !rc.moved { // a master that moves is held until its member is rebuilt
			p.Gate, p.GateTimeout = []phase.Check{gate.KubeletHealthy(rc.Session, ih)}, timing.RestartTimeout
		}
		stages = append(stages, phase.One(p))
	}
	return stages
}

func (rc *recovery) installSoftware(ctx context.Context, ih inventory.Host) error {
	k, err := node.Open(ctx, rc.Session)
	if err != nil {
		return err
	}
	if err := k.FindStartingPoint(ctx); err != nil { // the inventory may have another version
		return errors.New(err.Error())
	}
	if err := node.InstallSoftware(k, ih).Do(ctx); err != nil {
		return err
	}
	if spare.LacksProgram(spare.Sick(ctx, rc.Session, []inventory.Host{ih})[ih.Name]) { // the units are among its files
		return node.Reconfigure(k, ih, templates.AuthenticationPath).Do(ctx)
	}
	return nil
}

// reportSick returns the error of a rebuild that has finished without sick masters.
func (rc *recovery) reportSick() error {
	if !rc.way.rebuilds() || len(rc.sick) == 0 {
		return nil
	}
	var all []error
	names := slices.Sorted(maps.Keys(rc.sick))
	for _, name := range names {
		all = append(all, failure.OnHost(name, rc.sick[name]))
	}
	return fmt.Errorf("recover has finished, but without %s\nwhy: %w\nrun: ha-install status INVENTORY, which names the repair",
		strings.Join(names, ", "), phase.Join(all...))
}

// despiteSickBalancer lets a master take part whose HAProxy cannot be repaired by new files. The restore
// reports that at its end.
func (rc *recovery) despiteSickBalancer(ih inventory.Host, p phase.Phase) phase.Phase {
	if rc.sickBalancers[ih.Name] == nil {
		return p
	}
	done, install := p.Done, p.Do
	p.Gate = nil // the restore looks at the balancers once the API servers run
	p.Done = func(ctx context.Context) (bool, error) {
		is, err := done(ctx)
		return is && err == nil, ctx.Err()
	}
	p.Do = func(ctx context.Context) error {
		err := install(ctx)
		if err == nil || ctx.Err() != nil {
			return err
		}
		phase.Tell(ctx, "warning: the balancer of "+ih.Name+" still lists the masters that are left out, so keep them off: "+err.Error())
		if spare.NotMaster(ih) {
			return err
		}
		return nil
	}
	return p
}
