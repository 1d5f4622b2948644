package addons

import (
	"context"
	"errors"
	"slices"

	"github.com/ha-install/ha-install/provision/addonsource"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/internal/parallel"
	"github.com/ha-install/ha-install/provision/phase"
)

// parallelAddons bounds how many addons are read and rendered at once.
const parallelAddons = 6

// outlook is what a whole run would delete.
type outlook struct {
	installs  map[string]*impact // of the addons that may be due, by name
	leftovers []*impact          // once these are installed
}

// lookAhead plays the run on the records, in memory. It returns an error unless the run has all the consent it needs.
func (r *run) lookAhead(ctx context.Context) (*outlook, error) {
	if r.outlook != nil {
		return r.outlook, nil
	}
	c, err := open(ctx, r.Session)
	if err != nil {
		return nil, err
	}
	o := &outlook{installs: map[string]*impact{}}
	previews, err := c.previewAll(ctx, r.Addons)
	if err != nil {
		return nil, err
	}
	var all []*impact
	var unknown []error
	for i, p := range previews {
		if name := r.Addons[i].Name; p != nil {
			if errors.As(p.unknown, new(*failure.ConflictError)) {
				return nil, phase.Final(p.unknown)
			}
			o.installs[name], c.records[name] = p.impact, p.record
			all, unknown = append(all, p.impact), append(unknown, p.unknown)
		}
	}
	for i, p := range previews {
		if p != nil {
			c.findOwners(r.Addons[i], p.had, p.impact, func(other string) []ref {
				if !r.listed(other) || slices.ContainsFunc(previews, func(p *preview) bool { return p != nil && p.impact.addon == other && p.unknown != nil }) {
					return nil
				}
				return c.records[other].Objects
			})
		}
	}
	if o.leftovers, err = r.findLeftovers(ctx, c); err != nil {
		return nil, err
	}
	all = slices.Concat(all, o.leftovers)
	if phase.Ahead(ctx) && len(all) > 0 { // what may be deleted is judged once, directly before
		return nil, errors.New("addons are due")
	}
	if err := c.assess(ctx, all...); err != nil {
		return nil, err
	}
	if err := r.consent.require(all...); err != nil {
		return nil, phase.Final(phase.Join(append(unknown, err)...)) // an object may have moved to a chart that failed
	}
	if err := refuseRejected(all...); err != nil {
		return nil, phase.Final(err)
	}
	if !phase.Ahead(ctx) { // it may have been cut short
		r.outlook = o
	}
	return o, nil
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
