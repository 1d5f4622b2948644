package addons

import (
	"context"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/dependents"
	"github.com/ha-install/ha-install/provision/software/addonsource"
)

// impact is what one step does to the live objects of one addon.
type impact struct {
	addon         string
	dropped       bool // the inventory lacks the addon
	deleted, kept []*unstructured.Unstructured
	changes       []dependents.Change // only the risky ones

	// try fills in these.
	met       []meeting
	remade    []ref // finished Jobs, which cannot be changed
	rejected  []rejection
	redefines bool           // a definition is new, or changes
	pruned    []phase.Change // the objects that lose fields by that
	unread    []string       // why pruned may be incomplete

	taken []string // by findOwners: "OBJECT belongs to OWNER"

	// assess fills in these.
	losses   []dependents.Loss
	unlisted []string // why losses may be incomplete
}

// holdsData reports whether deleting an object of that kind would delete more than the addon.
func holdsData(kind string) bool {
	return kind == "Namespace" || kind == definitionKind || dependents.IsStorage(kind)
}

// recreated reports whether a hook is deleted before it is applied again. A Secret is not: a run that
// is killed in between would lose its password.
func recreated(hook ref) bool { return !holdsData(hook.Kind) && hook.Kind != "Secret" }

// impact finds the hooks that an install deletes, the changes that make controllers delete, and what a dry run shows.
func (in *installation) impact(ctx context.Context, rendered addonsource.Rendered) (i *impact, err error) {
	c, i := in.cluster, &impact{addon: in.addon.Name}
	hooks := slices.Concat(rendered.Before, rendered.After)
	if i.deleted, err = c.existing(ctx, slices.DeleteFunc(refsTo(hooks), func(r ref) bool { return !recreated(r) })); err != nil {
		return nil, err
	}
	wanted := slices.DeleteFunc(slices.Concat(hooks, rendered.Objects), func(o *unstructured.Unstructured) bool { return !dependents.MayBeRisky(o) })
	live, err := c.liveObjects(ctx, refsTo(wanted))
	if err != nil {
		return nil, err
	}
	for n, o := range live {
		if o == nil {
			continue
		}
		definition, err := c.definitionOf(ctx, o)
		if err != nil {
			return nil, err
		}
		if _, err := takeHelmsFields(o, rendered.Release); err != nil { // as the install will
			return nil, err
		}
		change := dependents.Change{Live: o, Wanted: wanted[n], Manager: kube.FieldManager}
		if change.Replicas, _ = definition.Replicas(); change.Risky() {
			i.changes = append(i.changes, change)
		}
	}
	return i, in.try(ctx, rendered, i)
}

// assess finds what else would go. It reads the cluster once for all impacts, and not at all if they are harmless.
func (c *cluster) assess(ctx context.Context, impacts ...*impact) error {
	var touched []*unstructured.Unstructured
	for _, i := range impacts {
		touched = append(touched, i.deleted...)
		for _, change := range i.changes {
			touched = append(touched, change.Live)
		}
	}
	if len(touched) == 0 {
		return nil
	}
	graph, err := dependents.Read(ctx, c.Discovery(), touched)
	if err != nil {
		return err
	}
	var deleted []*unstructured.Unstructured
	for _, i := range impacts {
		i.keep(graph.Guards)
		deleted = append(deleted, i.deleted...)
	}
	losses := graph.Deleting(deleted) // all at once: an object may have owners in two addons
	for _, i := range impacts {
		i.losses = slices.DeleteFunc(slices.Clone(losses), func(l dependents.Loss) bool { return !slices.Contains(i.deleted, l.Cause) })
		for _, change := range i.changes {
			i.losses = append(i.losses, graph.Changing(change)...)
		}
		i.kept = slices.DeleteFunc(i.kept, func(o *unstructured.Unstructured) bool {
			return slices.ContainsFunc(losses, func(l dependents.Loss) bool { return l.GetUID() == o.GetUID() })
		})
		if len(i.deleted)+len(i.changes) > 0 {
			i.unlisted = graph.Unlisted
		}
	}
	return nil
}

// keep takes objects out of those that are deleted.
func (i *impact) keep(stays func(*unstructured.Unstructured) bool) {
	i.deleted = slices.DeleteFunc(i.deleted, func(o *unstructured.Unstructured) bool {
		if !stays(o) {
			return false
		}
		i.kept = append(i.kept, o)
		return true
	})
}

func (i *impact) explain() (changes []phase.Change) {
	for _, o := range i.deleted {
		if !slices.Contains(i.remade, refTo(o)) {
			changes = append(changes, phase.Change{Kind: phase.ChangeClean, Name: kube.ObjectName(o), Text: "is deleted"})
		}
	}
	return append(changes, i.explainLosses()...)
}

func (i *impact) explainLosses() (changes []phase.Change) {
	for _, l := range i.losses {
		if !l.Routine() {
			changes = append(changes, phase.Change{Kind: phase.ChangeClean, Name: l.String(), Text: l.Text()})
		}
	}
	for _, job := range i.remade {
		changes = append(changes, phase.Change{Kind: phase.ChangeClean, Name: job.String(), Text: "is deleted and created anew, because a Job cannot be changed"})
	}
	changes = append(changes, i.pruned...)
	if len(i.unlisted) > 0 {
		changes = append(changes, phase.Change{Kind: phase.ChangeClean, Name: "dependents of addon " + i.addon + " that cannot be listed", Text: "are deleted"})
	}
	return changes
}
