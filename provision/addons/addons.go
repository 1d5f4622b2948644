// Package addons keeps the software of spec.addons in the cluster.
//
// As with Helm, an addon is applied when its source or settings have changed. It is also applied when
// one of its objects is missing. Comparing objects would not do: charts draw random certificates.
package addons

import (
	"context"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/provision/addonsource"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
)

// Stages installs the addons in order, and then deletes what no addon has any more.
func Stages(k *node.Kit) []phase.Stage {
	return []phase.Stage{
		phase.InSequence(k.Addons, func(a *addonsource.Source) phase.Phase { return install(k, a) }),
		phase.One(prune(k)),
	}
}

func install(k *node.Kit, a *addonsource.Source) phase.Phase {
	change := phase.Change{Kind: phase.ChangeObject, Name: "addon " + a.Name, Text: "is applied from " + a.Source() + ", and awaited"}
	return phase.Phase{
		Name: "addon-" + a.Name,
		Done: func(ctx context.Context) (bool, error) {
			c, err := open(ctx, k.Session)
			if err != nil {
				return false, err
			}
			return c.has(ctx, a)
		},
		Do: func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, a.Patience())
			defer cancel()
			c, err := open(ctx, k.Session)
			if err != nil {
				return err
			}
			return c.install(ctx, a)
		},
		Explain: phase.Explains(change),
		After:   []string{"init"},
		Foresee: func(context.Context, []string) (phase.State, []phase.Change, error) {
			return phase.ToChange, []phase.Change{change}, nil
		},
	}
}

// has reports whether the addon was installed from this source, and is complete.
func (c *cluster) has(ctx context.Context, a *addonsource.Source) (bool, error) {
	r := c.records[a.Name]
	if r.Digest != a.Digest {
		return false, nil
	}
	live, err := c.liveObjects(ctx, r.Objects)
	for i, o := range live {
		if o == nil && r.Objects[i].Kind != "Job" { // a Job may expire
			return false, err
		}
	}
	return true, err
}

// install records the objects before it creates them, so that a killed run leaves none unknown.
// The digest comes last, so that the next run retries an addon that has not become healthy.
func (c *cluster) install(ctx context.Context, a *addonsource.Source) error {
	r := c.records[a.Name]
	apis, err := c.servedAPIs()
	if err != nil {
		return err
	}
	rendered, err := a.Render(ctx, addonsource.Target{APIs: apis, Upgrade: r.Installed})
	if err != nil {
		return err
	}
	r.replaceObjects(refsTo(rendered.Objects))
	if r.Found, err = c.notOurs(ctx, slices.Concat(r.Objects, r.Dropped)); err != nil {
		return err
	}
	definitions := slices.DeleteFunc(slices.Clone(rendered.Objects), func(o *unstructured.Unstructured) bool { return o.GetKind() != "CustomResourceDefinition" })
	for _, step := range []func() error{
		func() error { return c.save(ctx, a.Name, r) },
		func() error { return c.createNamespace(ctx, a) },
		func() error { return c.apply(ctx, definitions) }, // hooks may need them
		func() error { return c.runHooks(ctx, rendered.Before) },
		func() error { return c.apply(ctx, rendered.Objects) },
		// Before the wait: a hook may be what makes the others healthy.
		func() error { return c.runHooks(ctx, rendered.After) },
		func() error { return c.awaitHealthy(ctx, r.Objects) },
	} {
		if err := step(); err != nil {
			return fmt.Errorf("addon %s: %w", a.Name, err)
		}
	}
	r.Digest, r.Installed = a.Digest, true
	return c.save(ctx, a.Name, r)
}

// notOurs returns the objects that exist, although no addon has created them. An addon may change
// CoreDNS's configuration, for example, and must not take it along when it goes.
func (c *cluster) notOurs(ctx context.Context, refs []ref) (found []ref, err error) {
	var created []ref
	for _, r := range c.records {
		created = append(created, slices.DeleteFunc(slices.Concat(r.Objects, r.Dropped), func(o ref) bool { return slices.Contains(r.Found, o) })...)
	}
	live, err := c.liveObjects(ctx, refs)
	for i, o := range live {
		if o != nil && !slices.Contains(created, refs[i]) {
			found = append(found, refs[i])
		}
	}
	return found, err
}
