package stored

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/objects"
)

// Deletion is the end of one object. With finalizers it spans many revisions, and a namespace's contents go in between.
type Deletion struct {
	Key
	// Revision is that of its first change. It may have begun earlier, unless the history Reaches it.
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
}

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
}

// Reaches reports whether the history has the state just before a deletion.
func (p Past) Reaches(d Deletion) bool { return d.Revision > p.From }

// Scan finds the deletions in the given namespaces and outside all namespaces. Without namespaces, it finds all.
// from is the revision up to which the history was compacted.
func Scan(ctx context.Context, h History, prefix string, from int64, namespaces []string) (Past, error) {
	s := scanner{Past: Past{From: from}, objects: map[string]seen{}}
	err := h(ctx, func(c backup.Change) error {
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
	clock   time.Time
	objects map[string]seen // those that exist, by key
}

// seen is an object's newest change.
type seen struct {
	deletion              int // its place in Deletions, counted from 1; 0 if it is not being deleted
	controlled, encrypted bool
}

func (s *scanner) setClock(k Key, c backup.Change) {
	now := c.Time
	if now.IsZero() && k.Kind() == "leases" && k.Namespace == metav1.NamespaceSystem && c.Revision > s.From {
		now = renewal(c.Value)
	}
	if now.After(s.clock) {
		s.clock = now.UTC().Truncate(time.Second)
	}
	if s.Since.IsZero() {
		s.Since = s.clock
	}
}

func (s *scanner) add(k Key, c backup.Change) {
	o := s.objects[c.Key]
	var began time.Time
	if !c.Deleted {
		m, readable := Metadata(c.Value)
		began = deletionBegan(m)
		o.controlled = metav1.GetControllerOfNoCopy(&m) != nil
		o.encrypted = !readable
	}
	if o.deletion == 0 && (c.Deleted || !began.IsZero()) {
		d := Deletion{Key: k, Revision: c.Revision, Time: s.clock, end: math.MaxInt64, controlled: o.controlled, encrypted: o.encrypted}
		if !began.IsZero() {
			d.Time, d.Exact = began, true
		}
		s.Deletions = append(s.Deletions, d)
		o.deletion = len(s.Deletions)
	}
	s.objects[c.Key] = o
	if c.Deleted {
		s.Deletions[o.deletion-1].Finished = true
		s.Deletions[o.deletion-1].end = c.Revision
		delete(s.objects, c.Key)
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
