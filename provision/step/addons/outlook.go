package addons

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/software/addonsource"
	"github.com/ha-install/ha-install/templates/timing"
)

// parallelAddons bounds how many addons are read and rendered at once.
const parallelAddons = 6

// outlook is what a whole run would delete.
type outlook struct {
	installs  map[string]*impact // of the addons that may be due, by name
	leftovers []*impact          // once these are installed

	held    []string // the addons that the run leaves alone
	whyHeld error
}

func (o *outlook) impacts(order []*addonsource.Source) (all []*impact) {
	for _, a := range order {
		if i := o.installs[a.Name]; i != nil {
			all = append(all, i)
		}
	}
	return append(all, o.leftovers...)
}

func (o *outlook) leaveOut(addons ...string) {
	maps.DeleteFunc(o.installs, func(name string, _ *impact) bool { return slices.Contains(addons, name) })
	o.leftovers = slices.DeleteFunc(o.leftovers, func(i *impact) bool { return slices.Contains(addons, i.addon) })
}

func (o *outlook) hold(why error, addons ...string) {
	o.leaveOut(addons...)
	o.held, o.whyHeld = slices.Compact(slices.Sorted(slices.Values(append(o.held, addons...)))), phase.Join(o.whyHeld, why)
}

// judgeChanges refuses, before the run's first change, what the operator has changed about the addons.
func (r *run) judgeChanges(ctx context.Context) error {
	if r.repair {
		return nil
	}
	_, err := r.play(ctx, true)
	return err
}

// lookAhead returns an error unless the run has all the consent it needs.
func (r *run) lookAhead(ctx context.Context) (*outlook, error) {
	if r.outlook != nil {
		return r.outlook, nil
	}
	ctx, cancel := context.WithTimeout(ctx, timing.RestartTimeout)
	defer cancel()
	return r.play(ctx, false)
}

// play plays the run on the records, in memory. With onlyChanges it reads no addon whose source is the installed one,
// because the webhooks of its objects may wait for the repair of a host.
func (r *run) play(ctx context.Context, onlyChanges bool) (*outlook, error) {
	c, err := open(ctx, r.Session)
	if err != nil {
		return nil, err
	}
	var unchanged []string
	for _, a := range r.Addons {
		if c.records[a.Name].Digest == a.Digest {
			unchanged = append(unchanged, a.Name)
		}
	}
	addons := slices.DeleteFunc(slices.Clone(r.Addons), func(a *addonsource.Source) bool { return onlyChanges && slices.Contains(unchanged, a.Name) })
	o, unknown, err := r.findImpacts(ctx, c, addons, unchanged)
	if err != nil {
		return nil, err
	}
	if onlyChanges {
		o.leaveOut(unchanged...)
	}
	if phase.Ahead(ctx) && len(o.impacts(addons))+len(o.held) > 0 { // what may be deleted is judged once, directly before
		return nil, errors.New("addons are due")
	}
	if err := c.assess(ctx, o.impacts(addons)...); err != nil {
		return nil, err
	}
	r.holdDrift(o, unchanged)
	all := o.impacts(addons)
	if err := r.consent.require(all...); err != nil {
		return nil, phase.Final(phase.Join(append(unknown, err)...)) // an object may have moved to a chart that failed
	}
	if err := refuseRejected(all...); err != nil && !r.repair {
		return nil, phase.Final(err)
	} else if err != nil { // changes of several addons may depend on each other
		for _, i := range all {
			o.hold(nil, i.addon)
		}
		o.hold(err)
	}
	if !phase.Ahead(ctx) && len(addons) == len(r.Addons) { // it may have been cut short
		r.outlook = o
	}
	return o, nil
}

// findImpacts also returns why some of them are not known yet.
func (r *run) findImpacts(ctx context.Context, c *cluster, addons []*addonsource.Source, unchanged []string) (o *outlook, unknown []error, err error) {
	o = &outlook{installs: map[string]*impact{}}
	previews, err := c.previewAll(ctx, addons)
	if err != nil {
		return nil, nil, err
	}
	for i, p := range previews {
		switch name := addons[i].Name; {
		case p == nil:
		case !errors.As(p.unknown, new(*failure.ConflictError)):
			o.installs[name], c.records[name] = p.impact, p.record
			unknown = append(unknown, p.unknown)
		case slices.Contains(unchanged, name):
			o.hold(p.unknown, name)
		default:
			return nil, nil, phase.Final(p.unknown)
		}
	}
	for i, p := range previews {
		if p != nil {
			c.findOwners(addons[i], p.had, p.impact, func(other string) []ref {
				if !r.listed(other) || slices.ContainsFunc(previews, func(p *preview) bool { return p != nil && p.impact.addon == other && p.unknown != nil }) {
					return nil
				}
				return c.records[other].Objects
			})
		}
	}
	o.leftovers, err = r.findLeftovers(ctx, c)
	o.leaveOut(o.held...)
	return o, unknown, err
}

// holdDrift leaves those of the unchanged addons alone that cannot be put back, or only with consent.
func (r *run) holdDrift(o *outlook, unchanged []string) {
	all := o.impacts(r.Addons)
	others := &impact{redefines: slices.ContainsFunc(all, func(i *impact) bool { return i.redefines })}
	for _, name := range unchanged {
		own := slices.DeleteFunc(slices.Clone(all), func(i *impact) bool { return i.addon != name })
		if err := cmp.Or(r.consent.require(own...), refuseRejected(append(own, others)...)); err != nil {
			o.hold(err, name)
		}
	}
}

// preview is what installing an addon would do.
type preview struct {
	record record
	had    []ref // before this run
	impact *impact
	// unknown is why that cannot be said yet. A chart may need an API that an earlier addon brings, and reading an
	// object may need a webhook on a node that this run repairs. So the run goes on, and the addon's step looks again.
	unknown error
}

// previewAll returns a preview for each addon that may be due, and nil for the others.
func (c *cluster) previewAll(ctx context.Context, addons []*addonsource.Source) ([]*preview, error) {
	return parallel.Try(parallelAddons, addons, func(a *addonsource.Source) (*preview, error) {
		p := &preview{record: c.records[a.Name], impact: &impact{addon: a.Name}}
		current, err := c.has(ctx, a)
		if err == nil && !current {
			err = c.preview(ctx, a, p)
		}
		if p.unknown = err; err != nil || !current {
			return p, ctx.Err()
		}
		return nil, ctx.Err()
	})
}

func (c *cluster) preview(ctx context.Context, a *addonsource.Source, p *preview) error {
	if onlyRelease, err := c.lacksOnlyRelease(ctx, a); onlyRelease || err != nil {
		return err
	}
	in := c.installationOf(a, Consent{})
	rendered, _, err := in.prepare(ctx)
	if err != nil {
		return err
	}
	p.record, p.had = in.record, in.record.all()
	p.record.follow(rendered)
	i, err := in.impact(ctx, rendered)
	if err == nil {
		p.impact = i
	}
	return err
}
