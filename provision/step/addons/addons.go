// Package addons keeps the software of spec.addons in the cluster.
//
// As with Helm, an addon is applied when its source or settings have changed. It is also applied when
// one of its objects is missing or was changed by hand, which the field managers show. Comparing objects
// would not do: charts draw random certificates.
//
// A chart is applied as a revision of a Helm release, by the same steps as a manifest.
//
// Whatever deletes an object, or changes one so that a controller deletes others, first fills in an impact
// and has the Consent judge it. An outlook does that for the whole run, before the first change.
//
// A repair comes first, though. What the operator has not changed is judged when the hosts are done. If an addon's
// drift cannot be undone, the run leaves that addon alone, and fails at its end.
package addons

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/software/addonsource"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates/timing"
)

// Steps installs the addons in order, and then deletes what no addon has any more. The check belongs
// before a run's first change: it refuses what the stages would refuse later.
// last belongs at the run's end, and reports the addons that were left alone. repair means that the inventory
// is the last applied one, so that the check refuses nothing.
func Steps(k *node.Kit, consent Consent, repair bool) (check phase.Check, stages, last []phase.Stage) {
	r := &run{Kit: k, consent: consent, repair: repair}
	if len(k.Addons) > 0 { // a gate, so that a plan fails only if it has nothing to change
		last = []phase.Stage{phase.One(phase.Phase{Name: "addons", Gate: []phase.Check{{Name: "all addons to be applied", Run: r.reportHeld}}})}
	}
	return phase.Check{Name: "what the addons would delete", Run: r.check}, []phase.Stage{phase.InSequence(k.Addons, r.install), phase.One(r.prune())}, last
}

// run is one run, or one plan.
type run struct {
	*node.Kit
	consent Consent
	repair  bool     // the inventory is the last applied one
	only    string   // if set, the run removes this addon, and leaves the others as they are
	outlook *outlook // nil until a step needs it
}

func (r *run) listed(addon string) bool {
	if r.only != "" {
		return addon != r.only
	}
	return addon == netplugin.Of(r.Cluster).Traits().Release || slices.ContainsFunc(r.Addons, func(a *addonsource.Source) bool { return a.Name == addon })
}

func (r *run) check(ctx context.Context) error {
	if err := r.judgeChanges(ctx); err != nil {
		return err
	}
	for _, name := range r.consent.Drop {
		if r.listed(name) {
			phase.Tell(ctx, "addon "+name+" stays, because the inventory lists it")
		}
	}
	return nil
}

func (r *run) reportHeld(context.Context) error {
	if r.outlook == nil || len(r.outlook.held) == 0 {
		return nil
	}
	return phase.Final(fmt.Errorf("apply has left these addons as they are: %s\n%w", strings.Join(r.outlook.held, ", "), r.outlook.whyHeld))
}

func (r *run) install(a *addonsource.Source) phase.Phase {
	change := phase.Change{Kind: phase.ChangeObject, Name: "addon " + a.Name, Text: "is applied from " + a.Location() + ", and awaited"}
	return phase.Phase{
		Name: "addon-" + a.Name,
		Done: func(ctx context.Context) (bool, error) {
			if r.outlook != nil && r.outlook.installs[a.Name] == nil {
				return true, nil
			}
			c, err := open(ctx, r.Session)
			if err != nil {
				return false, err
			}
			if has, err := c.has(ctx, a); has || err != nil || !r.Established || phase.Ahead(ctx) {
				return has, err
			}
			o, err := r.lookAhead(ctx)
			return err == nil && o.installs[a.Name] == nil, err
		},
		Do: func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, a.Patience())
			defer cancel()
			c, err := open(ctx, r.Session)
			if err != nil {
				return err
			}
			in := c.installationOf(a, r.consent)
			in.others = r.Addons
			return in.run(ctx)
		},
		Explain: func(ctx context.Context) ([]phase.Change, error) {
			o, err := r.lookAhead(ctx)
			if err != nil || o.installs[a.Name] == nil {
				return []phase.Change{change}, err
			}
			changes, err := r.explainInstall(ctx, a, change)
			return append(changes, o.installs[a.Name].explainLosses()...), err
		},
		After:   []string{"init"},
		Foresee: phase.Foresees(phase.ToChange, change),
	}
}

func (r *run) prune() phase.Phase {
	p := phase.Phase{
		Name: "prune-addons", After: []string{"init"},
		Done: func(ctx context.Context) (bool, error) {
			c, err := open(ctx, r.Session)
			return err == nil && len(r.withLeftovers(c)) == 0, err
		},
		Do: func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, timing.RestartTimeout)
			defer cancel()
			return r.removeLeftovers(ctx)
		},
		Explain: phase.Asking(r.lookAhead, func(_ context.Context, o *outlook) (changes []phase.Change, _ error) {
			for _, i := range o.leftovers {
				changes = append(changes, i.explain()...)
			}
			return changes, nil
		}),
	}
	for _, a := range r.Addons {
		p.After = append(p.After, "addon-"+a.Name)
	}
	p.Foresee = func(ctx context.Context, _ []string) (phase.State, []phase.Change, error) {
		if !r.Established {
			return phase.AlreadyDone, nil, nil
		}
		known, err := p.Explain(ctx)
		return phase.NotKnown, append(known, phase.Change{Kind: phase.ChangeClean, Name: "objects that a changed addon no longer has", Text: "are deleted"}), err
	}
	return p
}
