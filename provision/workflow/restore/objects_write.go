package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube/objects"
	"github.com/ha-install/ha-install/templates/timing"
)

// edits is a phase that updates some of the candidates. edit returns the cluster's object with the change, or nil
// if it needs none. Each object has its own time limit, so their number sets none.
func (r *objectRestore) edits(name, text string, candidates func(context.Context) ([]objects.Object, error), edit objectEdit) phase.Phase {
	due := func(ctx context.Context) (due []objects.Object, err error) {
		all, err := candidates(ctx)
		if err != nil {
			return nil, err
		}
		edited, err := atOnce(ctx, all, edit)
		for i, o := range all {
			if edited[i] != nil {
				due = append(due, o)
			}
		}
		return due, err
	}
	p := phase.Over(phase.Phase{Name: name}, phase.Items[objects.Object]{Due: due, Explain: func(o objects.Object) phase.Change {
		return phase.Change{Kind: phase.ChangeObject, Name: o.String(), Text: text}
	}})
	p.Do = phase.Doing(candidates, func(ctx context.Context, all []objects.Object) error {
		_, err := atOnce(ctx, all, func(ctx context.Context, o objects.Object) (struct{}, error) {
			return struct{}{}, r.whileSettling(ctx, o.String(), func(ctx context.Context) error { return r.update(ctx, o, edit) })
		})
		return err
	})
	return p
}

type objectEdit = func(context.Context, objects.Object) (*unstructured.Unstructured, error)

func (r *objectRestore) update(ctx context.Context, o objects.Object, edit objectEdit) error {
	edited, err := edit(ctx, o)
	if err != nil || edited == nil {
		return err
	}
	if _, err := r.resource(o).Update(ctx, edited, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("%s: %w", o, err)
	}
	return nil
}

// whileSettling retries a write that a controller has overtaken, or that comes before its
// definition is served, its namespace has a ServiceAccount, or a webhook's bypass holds.
func (r *objectRestore) whileSettling(ctx context.Context, what string, write func(context.Context) error) error {
	ctx, cancel := timing.WithTimeout(ctx, phase.DefaultGateTimeout, timing.SurveyTrips)
	defer cancel()
	return phase.Wait(ctx, phase.Check{Name: what, Run: func(ctx context.Context) error {
		err := write(ctx)
		if apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err) || apierrors.IsNotFound(err) || r.bypassIsUnderWay(err) ||
			apierrors.IsForbidden(err) && strings.Contains(err.Error(), "error looking up service account") {
			return err
		}
		return phase.Final(err)
	}})
}

// freeVolumes lets retained volumes bind to their restored claims. They still name the old claims' UIDs.
func (r *objectRestore) freeVolumes() phase.Phase {
	return r.edits("volumes", "is freed for its restored claim", r.releasedVolumes, func(ctx context.Context, o objects.Object) (*unstructured.Unstructured, error) {
		live, err := r.live(ctx, o)
		if live == nil || !isReleased(objects.Object{Unstructured: live}) {
			return nil, err
		}
		unstructured.RemoveNestedField(live.Object, "spec", "claimRef", "uid")
		return live, nil
	})
}

func isReleased(v objects.Object) bool {
	return isRetained(v) && v.Text("spec", "claimRef", "uid") != "" && v.Text("status", "phase") == string(corev1.VolumeReleased)
}

// releasedVolumes returns the volumes that wait for a claim of the restore.
func (r *objectRestore) releasedVolumes(ctx context.Context) (released []objects.Object, err error) {
	claims := map[string]string{} // their volumes in the backup
	for _, w := range r.writes {
		if w.Is(objects.Claims) {
			claims[w.GetNamespace()+"/"+w.GetName()] = w.Volume
		}
	}
	if len(claims) == 0 {
		return nil, nil
	}
	resource := corev1.SchemeGroupVersion.WithResource(objects.Volumes)
	all, err := r.client.Resource(resource).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	exists := map[string]bool{}
	for _, item := range all.Items {
		exists[item.GetName()] = true
	}
	for _, item := range all.Items {
		v := objects.Object{Unstructured: &item, Resource: resource}
		old, restored := claims[v.Text("spec", "claimRef", "namespace")+"/"+v.Text("spec", "claimRef", "name")]
		// A claim that was made again and deleted leaves a second volume behind, without the data.
		second := old != v.GetName() && exists[old]
		if restored && !second && isReleased(v) {
			released = append(released, v)
		}
	}
	return released, nil
}

// write creates one kind after another, and the objects of a kind side by side. It goes on past an object
// that the cluster rejects, so that one of them does not hold up the others.
func (r *objectRestore) write() phase.Phase {
	return phase.Phase{
		Name: "objects",
		Done: func(context.Context) (bool, error) { return len(r.writes) == 0, nil },
		Do: func(ctx context.Context) error {
			var rejected []error
			for left := r.writes; len(left) > 0; {
				end := slices.IndexFunc(left, func(w objectWrite) bool { return w.Resource != left[0].Resource })
				if end < 0 {
					end = len(left)
				}
				failures, stop := r.writeKind(ctx, left[:end])
				rejected = append(rejected, failures...)
				if stop {
					break
				}
				left = left[end:]
			}
			return phase.Join(rejected...)
		},
		Explain: func(context.Context) (changes []phase.Change, err error) {
			if r.Moment != "" {
				changes = append(changes, phase.Change{Kind: phase.ChangeObject, Name: "all objects", Text: r.Moment})
			}
			changes = append(changes, r.warnings...)
			for _, w := range r.writes {
				changes = append(changes, w.explain())
			}
			for _, l := range r.losses {
				changes = append(changes, phase.Change{Kind: phase.ChangeClean, Name: l.String(), Text: l.Text()})
			}
			return changes, nil
		},
	}
}

// writeKind returns the errors of its objects, and whether the later kinds must wait.
func (r *objectRestore) writeKind(ctx context.Context, writes []objectWrite) (rejected []error, stop bool) {
	var stopped atomic.Bool
	var written sync.Map
	rejected, _ = parallel.Try(objectsAtOnce, writes, func(w objectWrite) (rejection, _ error) {
		if stopped.Load() {
			return nil, nil
		}
		err := r.whileSettling(ctx, w.String(), func(ctx context.Context) error { return r.put(ctx, w) })
		if err == nil {
			phase.Say(ctx, w.String())
			written.Store(w.String(), true)
			return nil, nil
		}
		// Workloads must not start without their data, or outside their policies.
		if !errors.As(err, new(*apierrors.StatusError)) || w.PrecedesWorkloads() {
			stopped.Store(true)
		}
		return fmt.Errorf("%s: %w", w, err), nil
	})
	tellWritten(ctx, writes, &written)
	return slices.DeleteFunc(rejected, func(err error) bool { return err == nil }), stopped.Load()
}

// tellWritten names the objects in the output and in the journal, a line for each.
func tellWritten(ctx context.Context, writes []objectWrite, written *sync.Map) {
	var lines []string
	for _, w := range writes {
		if _, done := written.Load(w.String()); done && w.replaces == nil {
			lines = append(lines, "created "+w.String())
		} else if done {
			lines = append(lines, "replaced "+w.String())
		}
	}
	for some := range slices.Chunk(lines, objectsAtOnce) { // a journal's line must stay small
		phase.Tell(ctx, strings.Join(some, "\n"))
	}
}

func (r *objectRestore) put(ctx context.Context, w objectWrite) error {
	wanted := w.DeepCopy()
	notes := map[string]string{objects.RestoredFrom: r.Backup}
	maps.Copy(notes, wanted.GetAnnotations())
	wanted.SetAnnotations(notes)
	var refused error
	if w.replaces == nil {
		if refused = r.create(ctx, w, wanted); refused == nil {
			return nil
		}
	}
	// A controller may have been quicker. Admission then may refuse before the API server sees that the name is taken.
	live, err := r.live(ctx, w.Object)
	switch {
	case err != nil:
		return cmp.Or(refused, err)
	case live == nil && refused != nil:
		return refused
	case live == nil:
		return r.create(ctx, w, wanted)
	}
	if r.isNewClaim(w.Object, live) {
		claim := newClaim{w.Object, live}
		phase.Tell(ctx, "kept "+claim.String())
		return r.refuseNewClaims(ctx, []newClaim{claim})
	}
	if w.replaces == nil && !objects.Manifest(w.Resource, live).IsBareDefaultAccount() {
		phase.Tell(ctx, "kept "+w.String()+", which somebody has just created")
		return nil
	}
	wanted.SetResourceVersion(live.GetResourceVersion())
	wanted.SetOwnerReferences(live.GetOwnerReferences())
	wanted.SetFinalizers(live.GetFinalizers())
	_, err = r.resource(w.Object).Update(ctx, wanted, metav1.UpdateOptions{})
	return err
}

// linkOwners gives restored objects their owners back. They were created first, so that an operator
// finds its old Secrets and claims. With a stale UID the garbage collector would have deleted them.
func (r *objectRestore) linkOwners() phase.Phase {
	owned := func(context.Context) ([]objects.Object, error) {
		return slices.DeleteFunc(slices.Clone(r.Set.Objects), func(o objects.Object) bool { return len(o.Owners) == 0 }), nil
	}
	p := r.edits("owners", "gets its owner back", owned, func(ctx context.Context, o objects.Object) (*unstructured.Unstructured, error) {
		live, err := r.live(ctx, o)
		if live == nil || live.GetAnnotations()[objects.RestoredFrom] != r.Backup || len(live.GetOwnerReferences()) > 0 {
			return nil, err
		}
		owners, err := r.liveOwners(ctx, o)
		if len(owners) == 0 {
			return nil, err
		}
		live.SetOwnerReferences(owners)
		return live, nil
	})
	p.After = []string{"objects"}
	p.Foresee = func(context.Context, []string) (phase.State, []phase.Change, error) {
		if !slices.ContainsFunc(r.Set.Objects, func(o objects.Object) bool { return len(o.Owners) > 0 }) {
			return phase.AlreadyDone, nil, nil
		}
		return phase.NotKnown, []phase.Change{{Kind: phase.ChangeObject, Name: "restored objects", Text: "get their owners back"}}, nil
	}
	return p
}

// liveOwners returns the references to those owners of o that exist now.
func (r *objectRestore) liveOwners(ctx context.Context, o objects.Object) (owners []metav1.OwnerReference, err error) {
	for _, owner := range o.Owners {
		i := slices.IndexFunc(r.Set.Kinds, func(k objects.Kind) bool {
			return schema.GroupKind{Group: k.Group, Kind: k.Kind} == schema.FromAPIVersionAndKind(owner.APIVersion, owner.Kind).GroupKind()
		})
		if i < 0 {
			continue
		}
		kind, namespace := r.Set.Kinds[i], ""
		if kind.Namespaced {
			namespace = o.GetNamespace()
		}
		live, err := r.client.Resource(kind.Resource()).Namespace(namespace).Get(ctx, owner.Name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) || err == nil && live.GetDeletionTimestamp() != nil {
			continue
		}
		if err != nil {
			return nil, err
		}
		owner.UID = live.GetUID()
		owners = append(owners, owner)
	}
	return owners, nil
}
