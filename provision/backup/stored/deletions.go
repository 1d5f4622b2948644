package stored

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/kube/objects"
)

// Deletion is the end of one object. With finalizers it spans many revisions, and a namespace's contents go in between.
type Deletion struct {
	Key
	// Revision is that of its first change. It may have begun earlier, unless it is Reached.
	Revision int64 `json:"revision"`
	// Time is zero if it is not known. etcd keeps no times, so unless it is Exact, it is from a Lease that
	// was renewed shortly before. The control plane renews some every two seconds.
	Time  time.Time `json:"time,omitzero"`
	Exact bool      `json:"exactTime"`
	// Finished is false if the object still waited for its finalizers when the history ended.
	Finished bool `json:"finished"`

	end        int64 // the revision of its last change, or the highest there is
	controlled bool  // it is known to have had a controller
	encrypted  bool  // so only the deletion's last change shows
	late       bool  // the history begins after its first change
	uid        types.UID
	contents   []Deletion // of a namespace: what went with it, without the routine
}

// Reached reports whether its history has the state just before the deletion.
func (d Deletion) Reached() bool { return !d.late }

// When reads "at 2026-11-23 04:26:01Z", or "at about" that.
func (d Deletion) When() string {
	switch text := d.Time.UTC().Format(time.DateTime + "Z"); {
	case d.Time.IsZero():
		return "at an unknown time"
	case d.Exact:
		return "at " + text
	default:
		return "at about " + text
	}
}

func (d Deletion) isNamespace() bool { return d.Kind() == objects.Namespaces }

// Routine reports whether the cluster deletes and makes such objects all the time.
func (d Deletion) Routine() bool {
	always := []string{"events", "leases", "endpoints", "endpointslices", "controllerrevisions", "replicasets", "ipaddresses"}
	return slices.Contains(always, d.Kind()) || d.controlled && slices.Contains([]string{"pods", "jobs"}, d.Kind())
}

// Past is what a history says about deletions.
type Past struct {
	Deletions []Deletion // in the order of their revisions
	// From is the oldest revision whose whole state the history has, and Since about its time, or zero.
	From  int64
	Since time.Time
	// To is its newest revision, and Until about its time, or zero.
	To    int64
	Until time.Time
}

// Scan finds the deletions in the given namespaces and outside all namespaces. Without namespaces, it finds all.
// from is the revision up to which the history was compacted.
func Scan(ctx context.Context, h History, prefix string, from int64, namespaces []string) (Past, error) {
	s := scanner{Past: Past{From: from, To: from}, objects: map[Key]seen{}}
	err := h(ctx, func(c backup.Change) error {
		s.To = max(s.To, c.Revision)
		k, isObject := ParseKey(prefix, c.Key)
		if !isObject {
			return nil
		}
		s.setClock(k, c)
		if k.Kind() != "events" && (k.Namespace == "" || len(namespaces) == 0 || slices.Contains(namespaces, k.Namespace)) {
			s.add(k, c)
		}
		return nil
	})
	if err != nil {
		return Past{}, fmt.Errorf("look for deletions: %w", err)
	}
	return s.Past, nil
}

type scanner struct {
	Past
	objects map[Key]seen // those that exist
}

// seen is an object's newest change.
type seen struct {
	deletion              int // its place in Deletions, counted from 1; 0 if it is not being deleted
	controlled, encrypted bool
	uid                   types.UID
}

func (s *scanner) setClock(k Key, c backup.Change) {
	now := c.Time
	if now.IsZero() && k.Kind() == "leases" && k.Namespace == metav1.NamespaceSystem && c.Revision > s.From {
		now = renewal(c.Value)
	}
	if now.After(s.Until) {
		s.Until = now.UTC().Truncate(time.Second)
	}
	if s.Since.IsZero() {
		s.Since = s.Until
	}
}

func (s *scanner) add(k Key, c backup.Change) {
	o := s.objects[k]
	var began time.Time
	if !c.Deleted {
		m, readable := Metadata(c.Value)
		began = deletionBegan(m)
		o.controlled = metav1.GetControllerOfNoCopy(&m) != nil
		o.encrypted, o.uid = !readable, m.UID
	}
	if o.deletion == 0 && (c.Deleted || !began.IsZero()) {
		d := Deletion{Key: k, Revision: c.Revision, Time: s.Until, end: math.MaxInt64, late: c.Revision <= s.From}
		d.controlled, d.encrypted, d.uid = o.controlled, o.encrypted, o.uid
		if !began.IsZero() {
			d.Time, d.Exact = began, true
		}
		s.Deletions = append(s.Deletions, d)
		o.deletion = len(s.Deletions)
		if around := s.objects[Key{Resource: objects.Namespaces, Name: k.Namespace}].deletion; around > 0 && !d.Routine() {
			s.Deletions[around-1].contents = append(s.Deletions[around-1].contents, d)
		}
	}
	s.objects[k] = o
	if c.Deleted {
		s.Deletions[o.deletion-1].Finished = true
		s.Deletions[o.deletion-1].end = c.Revision
		delete(s.objects, k)
	}
}

// Notable returns the deletions that a person may look for: no routine, and of a deleted namespace only
// the namespace itself. With namespaces, it returns those of and in them.
func (p Past) Notable(namespaces []string) []Deletion {
	all := []Deletion{}
	dying := map[string]int64{} // namespaces, with the revision at which each was gone
	for _, d := range p.Deletions {
		in := d.Namespace
		if d.isNamespace() {
			in = d.Name
			dying[in] = d.end
		}
		swept := !d.isNamespace() && d.Revision <= dying[in]
		if !d.Routine() && !swept && (len(namespaces) == 0 || slices.Contains(namespaces, in)) {
			all = append(all, d)
		}
	}
	return all
}
