package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ha-install/ha-install/provision/internal/steps"
	"github.com/ha-install/ha-install/provision/objects"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates/timing"
)

// edits is a phase that updates the objects that find returns, already edited.
func (r *objectRestore) edits(name, text string, find func(context.Context) ([]objects.Object, error)) phase.Phase {
	p := steps.Over(phase.Phase{Name: name}, steps.Items[objects.Object]{Due: find, Explain: func(o objects.Object) phase.Change {
		return phase.Change{Kind: phase.ChangeObject, Name: o.String(), Text: text}
	}})
	p.Do = func(ctx context.Context) error {
		return whileSettling(ctx, name, func(ctx context.Context) error {
			due, err := find(ctx)
			for _, o := range due {
				if _, err := r.resource(o).Update(ctx, o.Unstructured, metav1.UpdateOptions{}); err != nil {
					return fmt.Errorf("%s: %w", o, err)
				}
			}
			return err
		})
	}
	return p
}

// whileSettling retries a write that a controller has overtaken, or that comes before its
// definition is served or its namespace has a ServiceAccount.
func whileSettling(ctx context.Context, what string, write func(context.Context) error) error {
	ctx, cancel := timing.WithTimeout(ctx, phase.DefaultGateTimeout, timing.SurveyTrips)
	defer cancel()
	return phase.Wait(ctx, phase.Check{Name: what, Run: func(ctx context.Context) error {
		err := write(ctx)
		if apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err) || apierrors.IsNotFound(err) ||
			apierrors.IsForbidden(err) && strings.Contains(err.Error(), "error looking up service account") {
			return err
		}
		return phase.Final(err)
	}})
}

// freeVolumes lets retained volumes bind to their restored claims. They still name the old claims' UIDs.
func (r *objectRestore) freeVolumes() phase.Phase {
	return r.edits("volumes", "is freed for its restored claim", func(ctx context.Context) (due []objects.Object, err error) {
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
		for _, item := range all.Items {
			v := objects.Object{Unstructured: &item, Resource: resource}
			old, restored := claims[v.Text("spec", "claimRef", "namespace")+"/"+v.Text("spec", "claimRef", "name")]
			// A claim that was made again and deleted leaves a second volume behind, without the data.
			second := old != v.GetName() && slices.ContainsFunc(all.Items, func(other unstructured.Unstructured) bool { return other.GetName() == old })
			retained := v.Text("spec", "persistentVolumeReclaimPolicy") == string(corev1.PersistentVolumeReclaimRetain)
			if retained && restored && !second && v.Text("spec", "claimRef", "uid") != "" && v.Text("status", "phase") == string(corev1.VolumeReleased) {
				unstructured.RemoveNestedField(v.Object, "spec", "claimRef", "uid")
				due = append(due, v)
			}
		}
		return due, nil
	})
}

// write goes on past an object that the cluster rejects, so that one of them does not hold up the others.
func (r *objectRestore) write() phase.Phase {
	return phase.Phase{
		Name: "objects",
		Done: func(context.Context) (bool, error) { return len(r.writes) == 0, nil },
		Do: func(ctx context.Context) error {
			var rejected []error
			for _, w := range r.writes {
				err := whileSettling(ctx, w.String(), func(ctx context.Context) error { return r.put(ctx, w) })
				if err == nil {
					phase.Sayer(ctx)(w.String())
					continue
				}
				rejected = append(rejected, fmt.Errorf("%s: %w", w, err))
				// Workloads must not start without their data, or outside their policies.
				if !errors.As(err, new(*apierrors.StatusError)) || w.PrecedesWorkloads() {
					break
				}
			}
			return phase.Join(rejected...)
		},
		Explain: func(context.Context) (changes []phase.Change, err error) {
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

func (r *objectRestore) put(ctx context.Context, w objectWrite) error {
	wanted := w.DeepCopy()
	notes := map[string]string{objects.RestoredFrom: r.Backup}
	maps.Copy(notes, wanted.GetAnnotations())
	wanted.SetAnnotations(notes)
	live, err := r.live(ctx, w.Object) // a controller may have been quicker
	if err != nil {
		return err
	}
	if live == nil {
		_, err := r.resource(w.Object).Create(ctx, wanted, metav1.CreateOptions{})
		if apierrors.IsInvalid(err) && strings.Contains(err.Error(), "port is already allocated") {
			phase.Tell(ctx, w.String()+" gets new node ports: another Service has one of its own")
			_, err = r.resource(w.Object).Create(ctx, withoutNodePorts(wanted), metav1.CreateOptions{})
		}
		return err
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

func withoutNodePorts(service *unstructured.Unstructured) *unstructured.Unstructured {
	ports, _, _ := unstructured.NestedSlice(service.Object, "spec", "ports")
	for _, port := range ports {
		delete(port.(map[string]any), "nodePort")
	}
	_ = unstructured.SetNestedSlice(service.Object, ports, "spec", "ports") // spec is a map
	unstructured.RemoveNestedField(service.Object, "spec", "healthCheckNodePort")
	return service
}

// linkOwners gives restored objects their owners back. They were created first, so that an operator
// finds its old Secrets and claims. With a stale UID the garbage collector would have deleted them.
func (r *objectRestore) linkOwners() phase.Phase {
	p := r.edits("owners", "gets its owner back", func(ctx context.Context) (due []objects.Object, err error) {
		for _, o := range r.Set.Objects {
			if len(o.Owners) == 0 {
				continue
			}
			live, err := r.live(ctx, o)
			if err != nil {
				return nil, err
			}
			if live == nil || live.GetAnnotations()[objects.RestoredFrom] != r.Backup || len(live.GetOwnerReferences()) > 0 {
				continue
			}
			owners, err := r.liveOwners(ctx, o)
			if err != nil {
				return nil, err
			}
			if live.SetOwnerReferences(owners); len(owners) > 0 {
				due = append(due, objects.Object{Unstructured: live, Resource: o.Resource})
			}
		}
		return due, nil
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
