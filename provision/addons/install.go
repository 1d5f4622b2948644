package addons

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ha-install/ha-install/provision/addonsource"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
)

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

func (c *cluster) targetOf(a *addonsource.Source) (to addonsource.Target, err error) {
	to.Upgrade = c.records[a.Name].Installed
	if a.Chart != "" {
		to.APIs, err = c.servedAPIs()
	}
	return to, err
}

// installation applies one addon.
type installation struct {
	*cluster
	addon   *addonsource.Source
	consent Consent
	record  record
}

// run records the objects before it creates them, so that a killed run leaves none unknown.
// The digest comes last, so that the next run retries an addon that has not become healthy.
func (in *installation) run(ctx context.Context) error {
	rendered, err := in.render(ctx)
	if err != nil {
		return err
	}
	definitions := slices.DeleteFunc(slices.Clone(rendered.Objects), func(o *unstructured.Unstructured) bool { return o.GetKind() != "CustomResourceDefinition" })
	for _, step := range []func() error{
		func() error { return in.requireConsent(ctx, rendered) },
		func() error { return in.recordObjects(ctx, rendered) },
		func() error { return in.createNamespace(ctx) },
		func() error { return in.apply(ctx, definitions) }, // hooks may need them
		func() error { return in.runHooks(ctx, rendered.Before) },
		func() error { return in.apply(ctx, rendered.Objects) },
		// Before the wait: a hook may be what makes the others healthy.
		func() error { return in.runHooks(ctx, rendered.After) },
		func() error { return in.awaitHealthy(ctx) },
	} {
		if err := step(); err != nil {
			return fmt.Errorf("addon %s: %w", in.addon.Name, err)
		}
	}
	in.record.Digest, in.record.Installed = in.addon.Digest, true
	return in.save(ctx, in.addon.Name, in.record)
}

// render returns the addon's objects, with the cluster's passwords in place of those that a chart has just drawn.
func (in *installation) render(ctx context.Context) (rendered addonsource.Rendered, err error) {
	target, err := in.targetOf(in.addon)
	if err != nil {
		return rendered, err
	}
	if rendered, err = in.addon.Render(ctx, target); err != nil || in.addon.Chart == "" {
		return rendered, err
	}
	live, err := in.existing(ctx, refsTo(slices.DeleteFunc(due(rendered), func(o *unstructured.Unstructured) bool { return !mayBeDrawn(o) })))
	if err != nil || !slices.ContainsFunc(live, isSecret) {
		return rendered, err
	}
	again, err := in.addon.Render(ctx, target)
	if err != nil {
		return rendered, err
	}
	for _, kept := range keepDrawn(due(rendered), due(again), live) {
		phase.Tell(ctx, "kept "+kept+", for which the chart would draw a new value")
	}
	return rendered, nil
}

// due returns all the objects that an install applies.
func due(r addonsource.Rendered) []*unstructured.Unstructured {
	return slices.Concat(r.Before, r.Objects, r.After)
}

func (in *installation) requireConsent(ctx context.Context, rendered addonsource.Rendered) error {
	i, err := in.impactOfInstalling(ctx, in.addon.Name, rendered)
	if err == nil {
		err = in.assess(ctx, i)
	}
	if err != nil {
		return err
	}
	return in.consent.require(i)
}

func (in *installation) recordObjects(ctx context.Context, rendered addonsource.Rendered) (err error) {
	in.record = in.records[in.addon.Name]
	in.record.follow(rendered)
	if in.record.Found, err = in.notOurs(ctx, in.record.all()); err != nil {
		return err
	}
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
