package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/aymanbagabas/go-udiff"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/dependents"
	"github.com/ha-install/ha-install/provision/kube/objects"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
)

// ObjectOptions say what Objects puts back.
type ObjectOptions struct {
	Set       objects.Set
	Backup    string // its name
	Overwrite bool   // replace objects that exist and differ
	// KeepNewClaims goes on although a claim was made again since the backup, and has another volume.
	KeepNewClaims bool
	// DeleteData lets Overwrite scale a workload down so that its claims are deleted.
	DeleteData bool
	// Moment, if set, says in the plan when the objects were like this.
	Moment string
	// Again is the command that selects the same objects later, in words. It is "" if the same command does.
	Again string
}

func (o ObjectOptions) again() string { return cmp.Or(o.Again, "the same command again") }

// objectRestore is one run of Objects.
type objectRestore struct {
	ObjectOptions
	api    *kube.Client
	client dynamic.Interface
	// writes are the objects to create or replace; kept has a sentence on each that differs, and stays.
	writes []objectWrite
	kept   []string
	// newClaims no longer have the backup's volume.
	newClaims []newClaim
	losses    []dependents.Loss // data that the writes delete
	// warnings name the objects that do not come back as they were, such as a claim without its data.
	warnings []phase.Change
	// ownWebhooks are dead, and come back with the objects. bypassLeft means that a killed run has left some bypassed.
	ownWebhooks []string
	bypassLeft  bool
}

type objectWrite struct {
	objects.Object
	replaces *unstructured.Unstructured // nil if the object is missing
}

// Objects creates those objects of a backup that the cluster lacks. It deletes nothing, and needs only one
// master with a working API server.
func Objects(o ObjectOptions) session.Workflow {
	anyHost := func(inventory.Host) bool { return true }
	return session.Workflow{Verb: "restore objects", CanSpare: anyHost, Open: func(ctx context.Context, s *session.Session) (session.Job, error) {
		masters, err := markedMasters(ctx, s)
		r := &objectRestore{ObjectOptions: o}
		begin := func(ctx context.Context) error { return r.begin(ctx, masters) }
		return session.Job{Hosts: masters, Begin: begin, Stages: r.stages, KeepsMasters: func() bool { return true }}, err
	}}
}

// markedMasters returns the masters that answer, without the bare ones if there are others.
func markedMasters(ctx context.Context, s *session.Session) (*session.Session, error) {
	up := s.Connected(s.Cluster.ControlPlanes())
	if err := s.RequireMasters(); len(up) == 0 || errors.As(err, new(*host.HostKeyError)) {
		return nil, err
	}
	names, _ := s.Where(ctx, up, system.Has(layout.MarkerFile)) // one that cannot say is of no use
	if len(names) == 0 {
		names = inventory.HostNames(up)
	}
	return s.Only(func(ih inventory.Host) bool { return slices.Contains(names, ih.Name) }), nil
}

func (r *objectRestore) stages() []phase.Stage {
	return append([]phase.Stage{phase.One(r.tellWhatStays())}, r.despiteOwnWebhooks(r.freeVolumes(), r.write(), r.linkOwners())...)
}

func (r *objectRestore) begin(ctx context.Context, s *session.Session) error {
	c := s.Cluster
	err := s.Each(ctx, c.ControlPlanes(), func(ctx context.Context, _ inventory.Host, h host.Host) error {
		return state.RequireOurs(ctx, h, c.Metadata.Name, false)
	})
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, state.ErrNotOurs) {
		return &failure.ConflictError{What: "the masters are not marked as cluster " + c.Metadata.Name, Why: err.Error(), Run: "ha-install status INVENTORY"}
	}
	if err != nil {
		return err
	}
	if r.api, err = s.AnyAPI(ctx); err != nil {
		return err
	}
	if r.client, err = r.api.Dynamic(); err != nil {
		return err
	}
	live, err := r.allLive(ctx, r.Set.Objects)
	if err != nil {
		return err
	}
	for i, o := range r.Set.Objects {
		if live[i] != nil && live[i].GetDeletionTimestamp() != nil {
			return r.refuseTerminating(ctx, objects.Object{Unstructured: live[i], Resource: o.Resource})
		}
		r.decide(o, live[i])
	}
	return phase.Join(r.refuseNewClaims(ctx, r.newClaims), r.refuseLosses(ctx), r.findEmptyClaims(ctx), r.findOwnWebhooks(ctx, live))
}

// objectsAtOnce bounds the requests in flight. It fills a slow line, and leaves the API server's seats to others.
const objectsAtOnce = 32

// allLive is live for many objects. It does not ask for what lies in a missing namespace.
func (r *objectRestore) allLive(ctx context.Context, all []objects.Object) ([]*unstructured.Unstructured, error) {
	var namespaces []string
	for _, o := range all {
		if o.GetNamespace() != "" {
			namespaces = append(namespaces, o.GetNamespace())
		}
	}
	slices.Sort(namespaces)
	namespaces = slices.Compact(namespaces)
	found, err := atOnce(ctx, namespaces, func(ctx context.Context, name string) (*unstructured.Unstructured, error) {
		return r.clusterWide(ctx, objects.Namespaces, name)
	})
	if err != nil {
		return nil, err
	}
	return atOnce(ctx, all, func(ctx context.Context, o objects.Object) (*unstructured.Unstructured, error) {
		if i, namespaced := slices.BinarySearch(namespaces, o.GetNamespace()); namespaced && found[i] == nil {
			return nil, nil
		}
		return r.live(ctx, o)
	})
}

// atOnce asks for all items side by side. It starts no further request after one has failed.
func atOnce[T, R any](ctx context.Context, items []T, ask func(context.Context, T) (R, error)) ([]R, error) {
	var failed atomic.Bool
	return parallel.Try(objectsAtOnce, items, func(item T) (answer R, err error) {
		if failed.Load() {
			return answer, nil
		}
		if answer, err = ask(ctx, item); err != nil {
			failed.Store(true)
		}
		return answer, err
	})
}

// clusterWide returns the cluster's namespace or volume of that name, or nil.
func (r *objectRestore) clusterWide(ctx context.Context, resource, name string) (*unstructured.Unstructured, error) {
	live, err := r.client.Resource(corev1.SchemeGroupVersion.WithResource(resource)).Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	return live, err
}

func (r *objectRestore) resource(o objects.Object) dynamic.ResourceInterface {
	return r.client.Resource(o.Resource).Namespace(o.GetNamespace())
}

// live returns the cluster's object of that name, or nil.
func (r *objectRestore) live(ctx context.Context, o objects.Object) (*unstructured.Unstructured, error) {
	live, err := r.resource(o).Get(ctx, o.GetName(), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", o, err)
	}
	return live, nil
}

// decide sorts an object into writes or kept, or neither if the cluster has it.
func (r *objectRestore) decide(o objects.Object, live *unstructured.Unstructured) {
	if live == nil {
		r.addWrite(objectWrite{Object: o})
		return
	}
	now := objects.Manifest(o.Resource, live)
	if text := otherAddress(o, now); text != "" {
		r.kept = append(r.kept, text)
	}
	switch {
	case r.isNewClaim(o, live):
		r.newClaims = append(r.newClaims, newClaim{o, live})
	case o.Needed, o.Is(objects.Claims, objects.Volumes), reflect.DeepEqual(now.Object, o.Object): // storage that exists is never touched
	case r.Overwrite, now.IsBareDefaultAccount():
		r.addWrite(objectWrite{o, live})
	default:
		r.kept = append(r.kept, "kept "+o.String()+", which differs from the backup; --overwrite replaces it")
	}
}

func (r *objectRestore) addWrite(w objectWrite) {
	r.writes = append(r.writes, w)
	if w.IsToken() {
		r.warnings = append(r.warnings, phase.Change{Kind: phase.ChangeObject, Name: w.String(), Text: objects.NewToken})
	}
}

func (r *objectRestore) tellWhatStays() phase.Phase {
	return phase.Phase{Name: "compare", Gate: []phase.Check{{Name: "the comparison", Run: func(ctx context.Context) error {
		for _, note := range r.Set.Notes {
			phase.Tell(ctx, note)
		}
		for _, c := range r.warnings {
			phase.Tell(ctx, "warning: "+c.Name+" "+c.Text)
		}
		for _, claim := range r.newClaims {
			phase.Tell(ctx, "kept "+claim.String())
		}
		for _, text := range r.kept {
			phase.Tell(ctx, text)
		}
		return nil
	}}}}
}

func (w objectWrite) explain() phase.Change {
	c := phase.Change{Kind: phase.ChangeObject, Name: w.String(), New: w.replaces == nil}
	switch {
	case c.New:
	case w.Is(objects.Secrets):
		c.Withheld = phase.WithheldSecret
	default:
		now, _ := yaml.Marshal(objects.Manifest(w.Resource, w.replaces).Object) // both were JSON
		then, _ := yaml.Marshal(w.Unstructured.Object)
		c.Diff = udiff.Unified("the cluster", "the backup", string(now), string(then))
	}
	return c
}
