package addons

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/ha-install/ha-install/provision/addonsource"
	"github.com/ha-install/ha-install/provision/phase"
)

// parallelAddons bounds how many addons are read and rendered at once.
const parallelAddons = 6

// outlook is what a whole run would delete.
type outlook struct {
	installs  map[string]*impact // of the addons that are due, by name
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
	var unrendered []error
	for i, p := range previews {
		if name := r.Addons[i].Name; p != nil {
			o.installs[name], c.records[name] = p.impact, p.record
			all, unrendered = append(all, p.impact), append(unrendered, p.unrendered)
		}
	}
	if o.leftovers, err = r.findLeftovers(ctx, c); err != nil {
		return nil, err
	}
	all = slices.Concat(all, o.leftovers)
	if err := c.assess(ctx, all...); err != nil {
		return nil, err
	}
	if err := r.consent.require(all...); err != nil {
		return nil, phase.Final(phase.Join(append(unrendered, err)...)) // an object may have moved to a chart that failed
	}
	r.outlook = o
	return o, nil
}

// preview is what installing an addon would do.
type preview struct {
	record record
	impact *impact
	// unrendered is why a chart's objects are not known yet. It may need an API that an earlier addon
	// brings, so this is no reason to stop. Its own step looks again.
	unrendered error
}

// previewAll returns a preview for each addon that is due, and nil for the others.
func (c *cluster) previewAll(ctx context.Context, addons []*addonsource.Source) ([]*preview, error) {
	previews := make([]*preview, len(addons))
	var reads errgroup.Group
	reads.SetLimit(parallelAddons)
	for i, a := range addons {
		reads.Go(func() error {
			current, err := c.has(ctx, a)
			if err == nil && !current {
				previews[i], err = c.preview(ctx, a)
			}
			return err
		})
	}
	return previews, reads.Wait()
}

func (c *cluster) preview(ctx context.Context, a *addonsource.Source) (*preview, error) {
	p := &preview{record: c.records[a.Name], impact: &impact{addon: a.Name}}
	target, err := c.targetOf(a)
	if err != nil {
		return nil, err
	}
	rendered, err := a.Render(ctx, target)
	if p.unrendered = err; err != nil {
		return p, ctx.Err()
	}
	p.record.follow(rendered)
	p.impact, err = c.impactOfInstalling(ctx, a.Name, rendered)
	return p, err
}
