package addons

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/software/addonsource"
	"github.com/ha-install/ha-install/provision/software/helm"
)

// has reports whether the addon needs nothing.
func (c *cluster) has(ctx context.Context, a *addonsource.Source) (bool, error) {
	if !c.released(a) {
		return false, nil
	}
	return c.complete(ctx, a)
}

// complete reports whether the addon was installed from this source, and has all its objects as it left them.
func (c *cluster) complete(ctx context.Context, a *addonsource.Source) (bool, error) {
	r := c.records[a.Name]
	if r.Digest != a.Digest {
		return false, nil
	}
	type key struct{ addon string }
	return phase.AskOnce(ctx, key{a.Name}, func() (bool, error) {
		live, err := c.liveObjects(ctx, r.Objects)
		for i, o := range live {
			if o == nil && r.Objects[i].Kind != "Job" || o != nil && c.changedByHand(r, r.Objects[i], o) { // a Job may expire
				return false, err
			}
			if o == nil {
				continue
			}
			if lost, err := c.lostAutoscaler(ctx, r, r.Objects[i], o); lost || err != nil {
				return false, err
			}
		}
		return true, err
	})
}

// installation applies one addon.
type installation struct {
	*cluster
	addon   *addonsource.Source
	consent Consent
	record  record
	network bool                  // see InstallNetwork
	others  []*addonsource.Source // all of the inventory
	remade  []ref                 // the Jobs to delete first

	// These are of a chart.
	release   *helm.Release
	last      helm.Content // of the release's last revision
	inherited []ref        // what the helm program has added to the release
	now       time.Time    // that the templates see; zero for the present
}

func (c *cluster) installationOf(a *addonsource.Source, consent Consent) *installation {
	return &installation{cluster: c, addon: a, consent: consent, record: c.records[a.Name]}
}

func (in *installation) run(ctx context.Context) error {
	onlyRelease, err := in.lacksOnlyRelease(ctx, in.addon)
	if err == nil && onlyRelease {
		err = in.takeOver(ctx)
	} else if err == nil {
		err = in.install(ctx)
	}
	if err != nil {
		return fmt.Errorf("addon %s: %w", in.addon.Name, err)
	}
	return nil
}

// install records the objects before it creates them, so that a killed run leaves none unknown.
// The digest comes last, so that the next run retries an addon that has not become healthy.
func (in *installation) install(ctx context.Context) error {
	rendered, kept, err := in.prepare(ctx)
	if err != nil {
		return err
	}
	for _, value := range kept {
		phase.Tell(ctx, "kept "+value+", for which the chart would draw a new value")
	}
	if lower := in.downgrade(rendered); lower != "" {
		phase.Tell(ctx, "warning: "+lower)
	}
	description := "Install complete"
	if in.record.Installed {
		description = "Upgrade complete"
	}
	return inOrder(
		func() error { return in.requireConsent(ctx, rendered) },
		func() error { return in.recordObjects(ctx, rendered) },
		func() error { return in.createNamespace(ctx) },
		func() error {
			return in.asRevision(ctx, rendered, description, func() error { return in.applyAndAwait(ctx, rendered) })
		},
		func() error {
			live, err := in.liveObjects(ctx, in.record.Objects)
			if err != nil {
				return err
			}
			in.record.rememberFields(live)
			in.record.rememberReplicas(rendered.Objects)
			in.record.Digest, in.record.Installed = in.addon.Digest, true
			return in.save(ctx, in.addon.Name, in.record)
		},
	)
}

func (in *installation) applyAndAwait(ctx context.Context, rendered addonsource.Rendered) error {
	objects, err := in.wanted(ctx, rendered)
	if err != nil {
		return err
	}
	definitions := slices.DeleteFunc(slices.Clone(objects), func(o *unstructured.Unstructured) bool { return o.GetKind() != definitionKind })
	return inOrder(
		func() error { return in.takeFields(ctx, rendered) },
		func() error { return in.apply(ctx, definitions) }, // hooks may need them
		func() error { return in.runHooks(ctx, rendered.Before) },
		func() error { return in.deleteAndAwait(ctx, in.remade) },
		func() error { return in.apply(ctx, objects) },
		// Before the wait: a hook may be what makes the others healthy.
		func() error { return in.runHooks(ctx, rendered.After) },
		func() error {
			if in.network {
				return nil
			}
			return in.awaitHealthy(ctx)
		},
	)
}

func inOrder(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// prepare finds out what to apply, and changes nothing. kept names the values that a chart may not draw again.
func (in *installation) prepare(ctx context.Context) (rendered addonsource.Rendered, kept []string, err error) {
	if in.addon.Chart == "" {
		in.record.Release = releaseRecord{}
	} else if err := in.openRelease(ctx); err != nil {
		return rendered, nil, err
	}
	if rendered, kept, err = in.render(ctx); err == nil {
		err = in.checkChart(rendered)
	}
	return rendered, kept, err
}

// render returns the addon's objects, with the cluster's passwords in place of those that a chart has just drawn.
func (in *installation) render(ctx context.Context) (rendered addonsource.Rendered, kept []string, err error) {
	target := addonsource.Target{Upgrade: in.record.Installed}
	if in.addon.Chart == "" {
		rendered, err = in.addon.Render(ctx, target)
		return rendered, nil, err
	}
	target.Revision, target.Lookup, target.Now = in.release.Next(), in.lookup(ctx), in.now
	if target.APIs, err = in.servedAPIs(); err != nil {
		return rendered, nil, err
	}
	if rendered, err = in.addon.Render(ctx, target); err != nil {
		return rendered, nil, err
	}
	rendered.Idle = append(rendered.Idle, in.createdOnce(ctx, target, rendered)...)
	live, err := in.existing(ctx, refsTo(slices.DeleteFunc(due(rendered), func(o *unstructured.Unstructured) bool { return !mayBeDrawn(o) })))
	if err != nil || !slices.ContainsFunc(live, isSecret) {
		return rendered, nil, err
	}
	again, err := in.addon.Render(ctx, target)
	if err != nil {
		return rendered, nil, err
	}
	return rendered, keepDrawn(due(rendered), due(again), live), nil
}

// createdOnce returns the objects that a chart has left out because its lookup found them. Deleting them would
// lose a password, and the next run would draw another.
func (in *installation) createdOnce(ctx context.Context, target addonsource.Target, rendered addonsource.Rendered) []*unstructured.Unstructured {
	still := refsTo(due(rendered))
	gone := slices.DeleteFunc(slices.Clone(in.record.Objects), func(r ref) bool { return slices.Contains(still, r) })
	if len(gone) == 0 {
		return nil
	}
	target.Lookup = func(apiVersion, kind, namespace, name string) (map[string]any, error) {
		if slices.ContainsFunc(gone, func(r ref) bool { return r.Kind == kind && r.Name == name }) {
			return map[string]any{}, nil
		}
		return in.lookup(ctx)(apiVersion, kind, namespace, name)
	}
	without, _ := in.addon.Render(ctx, target) // a chart that fails without them does not create them
	return slices.DeleteFunc(without.Objects, func(o *unstructured.Unstructured) bool { return !slices.Contains(gone, refTo(o)) })
}

// due returns all the objects that an install applies.
func due(r addonsource.Rendered) []*unstructured.Unstructured {
	return slices.Concat(r.Before, r.Objects, r.After)
}

func (in *installation) requireConsent(ctx context.Context, rendered addonsource.Rendered) error {
	i, err := in.impact(ctx, rendered)
	if err == nil {
		err = in.assess(ctx, i)
	}
	if err != nil {
		return err
	}
	in.remade = i.remade
	if !in.network { // its own checks say whose Cilium it may continue
		in.findOwners(in.addon, slices.Concat(in.records[in.addon.Name].all(), in.inherited), i, in.keptBy)
	}
	return cmp.Or(in.consent.require(i), refuseRejected(i))
}

// keptBy returns the objects of another addon, unless its turn may still change them.
func (in *installation) keptBy(addon string) []ref {
	r := in.records[addon]
	if r.Network || slices.ContainsFunc(in.others, func(a *addonsource.Source) bool { return a.Name == addon && a.Digest == r.Digest }) {
		return r.Objects
	}
	return nil
}

func (in *installation) recordObjects(ctx context.Context, rendered addonsource.Rendered) (err error) {
	if in.records[in.addon.Name].Release.Namespace != in.record.Release.Namespace {
		if err := in.forgetRelease(ctx, in.addon.Name); err != nil {
			return err
		}
	}
	in.record.follow(rendered)
	in.record.Network = in.network
	if in.record.Found, err = in.notOurs(ctx, in.record.all()); err != nil {
		return err
	}
	in.record.Found = slices.DeleteFunc(in.record.Found, func(r ref) bool { return slices.Contains(in.inherited, r) })
	return in.save(ctx, in.addon.Name, in.record)
}

// notOurs returns the objects that exist, although no addon has created them. An addon may change
// CoreDNS's configuration, for example, and must not take it along when it goes.
func (c *cluster) notOurs(ctx context.Context, refs []ref) (found []ref, err error) {
	var created []ref
	for _, r := range c.records {
		created = append(created, slices.DeleteFunc(r.all(), func(o ref) bool { return slices.Contains(r.Found, o) })...)
	}
	live, err := c.liveObjects(ctx, refs)
	for i, o := range live {
		if o != nil && !slices.Contains(created, refs[i]) {
			found = append(found, refs[i])
		}
	}
	return found, err
}

func (in *installation) createNamespace(ctx context.Context) error {
	a := in.addon
	if a.Namespace == "" {
		return nil
	}
	_, err := in.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: a.Namespace}}, metav1.CreateOptions{})
	if err != nil && !apierrors.IsAlreadyExists(err) {
		return err
	}
	if !a.Privileged {
		return nil
	}
	const label = `{"metadata":{"labels":{"pod-security.kubernetes.io/enforce":"privileged"}}}`
	_, err = in.CoreV1().Namespaces().Patch(ctx, a.Namespace, types.MergePatchType, []byte(label), metav1.PatchOptions{})
	return err
}

// apply retries while a webhook does not answer: it may belong to an addon that has just started.
func (in *installation) apply(ctx context.Context, objects []*unstructured.Unstructured) error {
	if len(objects) == 0 {
		return nil
	}
	defer in.mapper.Reset() // there may be new kinds
	w := in.watch()
	return phase.Wait(ctx, phase.Check{Name: "the API to take its objects", Run: func(ctx context.Context) error {
		_, err := in.Apply(ctx, objects)
		if !apierrors.IsInternalError(err) || !strings.Contains(err.Error(), "webhook") {
			return phase.Final(err)
		}
		if strings.Contains(err.Error(), "no endpoints available") || strings.Contains(err.Error(), `" not found`) { // nothing serves it
			err = failedError{err}
		}
		return w.explain(ctx, nil, err)
	}})
}

// runHooks creates hooks anew, one at a time, and lets each Job finish.
func (in *installation) runHooks(ctx context.Context, hooks []*unstructured.Unstructured) error {
	var spent []ref
	for i, r := range refsTo(hooks) {
		if recreated(r) {
			if err := in.deleteAndAwait(ctx, []ref{r}); err != nil {
				return err
			}
		}
		if err := in.apply(ctx, hooks[i:i+1]); err != nil {
			return err
		}
		if err := in.awaitHook(ctx, r); err != nil {
			return err
		}
		if addonsource.DeletedOnSuccess(hooks[i]) && !holdsData(r.Kind) {
			spent = append(spent, r)
		}
	}
	return in.deleteSpentHooks(ctx, spent)
}

// deleteSpentHooks is only tidying up, so it leaves hooks that would take data along, and goes on.
func (in *installation) deleteSpentHooks(ctx context.Context, hooks []ref) (err error) {
	i := &impact{addon: in.addon.Name}
	if i.deleted, err = in.existing(ctx, hooks); err != nil {
		return err
	}
	if err := in.assess(ctx, i); err != nil {
		return err
	}
	if in.consent.require(i) != nil {
		i.keep(func(*unstructured.Unstructured) bool { return true })
	}
	for _, o := range i.kept {
		phase.Tell(ctx, "kept the hook "+kube.ObjectName(o)+": data may depend on it")
	}
	for _, r := range refsTo(i.deleted) {
		if err := in.delete(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

// deleteAndAwait deletes objects, and lets their controllers release them.
func (c *cluster) deleteAndAwait(ctx context.Context, refs []ref) error {
	for _, r := range refs {
		if err := c.delete(ctx, r); err != nil {
			return fmt.Errorf("delete %s: %w", r, err)
		}
	}
	return phase.Wait(ctx, phase.Check{Name: "deleted objects to go", Run: func(ctx context.Context) error {
		left, err := c.existing(ctx, refs)
		if err == nil && len(left) > 0 {
			err = fmt.Errorf("%s: it has the finalizers %q", kube.ObjectName(left[0]), left[0].GetFinalizers())
		}
		return err
	}})
}
