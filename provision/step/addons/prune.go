package addons

import (
	"context"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/dependents"
)

// withLeftovers returns the addons that the inventory lacks, or that no longer have some of their objects.
func (r *run) withLeftovers(c *cluster) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.records)), func(name string) bool {
		return r.listed(name) && (len(c.records[name].Dropped) == 0 || r.only != "") || r.outlook != nil && slices.Contains(r.outlook.held, name)
	})
}

// findLeftovers returns an impact for each addon withLeftovers, in the order of deletion.
func (r *run) findLeftovers(ctx context.Context, c *cluster) (impacts []*impact, err error) {
	names := r.withLeftovers(c)
	if len(names) == 0 {
		return nil, nil
	}
	seen, err := r.stillWanted(ctx, c)
	if err != nil {
		return nil, err
	}
	var found []ref
	for _, record := range c.records {
		found = append(found, record.Found...)
	}
	for _, name := range names {
		i, unwanted := &impact{addon: name, dropped: !r.listed(name)}, c.records[name].Dropped
		if i.dropped {
			unwanted = c.records[name].all()
		}
		live, err := c.liveObjects(ctx, unwanted)
		if err != nil {
			return nil, err
		}
		for n, o := range slices.Backward(live) {
			switch {
			case o == nil || seen[o.GetUID()]:
				continue
			case slices.Contains(found, unwanted[n]), staysBehind(o):
				i.kept = append(i.kept, o)
			default:
				i.deleted = append(i.deleted, o)
			}
			seen[o.GetUID()] = true
		}
		impacts = append(impacts, i)
	}
	slices.Reverse(impacts)
	return impacts, nil
}

func staysBehind(o *unstructured.Unstructured) bool {
	return holdsData(o.GetKind()) || o.GetAnnotations()["helm.sh/resource-policy"] == "keep"
}

// stillWanted returns the objects that the inventory has: one may have moved to another addon, or to spec.network.cni.
func (r *run) stillWanted(ctx context.Context, c *cluster) (map[types.UID]bool, error) {
	network, err := r.NetworkManifests()
	if err != nil {
		return nil, err
	}
	refs := refsTo(network)
	for _, name := range slices.Sorted(maps.Keys(c.records)) {
		if r.listed(name) {
			refs = slices.Concat(refs, c.records[name].Objects, c.records[name].Hooks)
		}
	}
	live, err := c.existing(ctx, refs)
	wanted := map[types.UID]bool{}
	for _, o := range live {
		wanted[o.GetUID()] = true
	}
	return wanted, err
}

// removeLeftovers looks again, because the addons that were just installed may have changed who owns what.
func (r *run) removeLeftovers(ctx context.Context) error {
	c, err := open(ctx, r.Session)
	if err != nil {
		return err
	}
	impacts, err := r.findLeftovers(ctx, c)
	if err != nil {
		return err
	}
	if err := c.assess(ctx, impacts...); err != nil {
		return err
	}
	if err := r.consent.require(impacts...); err != nil {
		return err
	}
	if err := c.deleteLeftovers(ctx, impacts); err != nil {
		return err
	}
	for _, i := range impacts {
		if err := c.forget(ctx, i); err != nil {
			return err
		}
	}
	return nil
}

// deleteLeftovers deletes custom resources first, while the controllers that release them still run.
func (c *cluster) deleteLeftovers(ctx context.Context, impacts []*impact) error {
	var custom, builtIn []ref
	for _, i := range impacts {
		for _, r := range refsTo(i.deleted) {
			if dependents.IsCustom(r.Group) {
				custom = append(custom, r)
			} else {
				builtIn = append(builtIn, r)
			}
		}
	}
	if err := c.deleteAndAwait(ctx, custom); err != nil {
		return err
	}
	return c.deleteAndAwait(ctx, builtIn)
}

// forget takes the leftovers out of an addon's record, and says which of them stay.
func (c *cluster) forget(ctx context.Context, i *impact) error {
	for _, o := range i.kept {
		phase.Tell(ctx, "kept "+kube.ObjectName(o)+", which no addon has any more: it may hold data, or was there before")
	}
	if i.dropped {
		if err := c.forgetRelease(ctx, i.addon); err != nil {
			return err
		}
		return c.CoreV1().Secrets(metav1.NamespaceSystem).Delete(ctx, recordPrefix+i.addon, metav1.DeleteOptions{})
	}
	r := c.records[i.addon]
	r.Dropped = nil
	return c.save(ctx, i.addon, r)
}
