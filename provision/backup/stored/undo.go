package stored

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/kube/objects"
)

// Undo says at which moment each object of a selection is read: just before its own deletion, or
// before that of its namespace if the whole namespace is selected.
type Undo struct {
	selection objects.Selection
	past      Past
	wanted    []int64 // the revisions of the deletions that the user has chosen
	// deletions has the namespaces. With names, it has their objects of any kind, because only an API server knows the kinds.
	deletions map[Key]Deletion
}

// NotHeldError means that a history lacks the state before a deletion.
type NotHeldError struct {
	Why string
	// TooLate means that it shows the deletion, but begins after its start.
	TooLate bool
}

func (e *NotHeldError) Error() string { return e.Why }

// Undo finds the moments for a selection, or returns a *NotHeldError. Of an object's deletions it takes the one that
// has a wanted revision, or else the last.
func (p Past) Undo(s objects.Selection, wanted ...int64) (Undo, error) {
	u := Undo{selection: s, past: p, wanted: wanted, deletions: map[Key]Deletion{}}
	last := map[Key]Deletion{}
	for _, d := range p.Deletions {
		if before, twice := last[d.Key]; !twice || !slices.Contains(wanted, before.Revision) {
			last[d.Key] = d
		}
	}
	args, add := s.Names, u.addNamed
	if len(s.Names) == 0 {
		args, add = s.Namespaces, u.addNamespace
	}
	for _, arg := range args {
		if err := add(arg, last); err != nil {
			return u, err
		}
	}
	return u, u.Lacks(slices.Collect(maps.Values(u.deletions)))
}

// Lacks returns a *NotHeldError unless each wanted deletion is among the given ones.
func (u Undo) Lacks(among []Deletion) error {
	for _, revision := range u.wanted {
		if !slices.ContainsFunc(among, func(d Deletion) bool { return d.Revision == revision }) {
			return &NotHeldError{Why: fmt.Sprintf("it shows no deletion of the selection at revision %d", revision)}
		}
	}
	return nil
}

func (u Undo) addNamespace(name string, last map[Key]Deletion) error {
	d, deleted := last[Key{Resource: objects.Namespaces, Name: name}]
	switch {
	case !deleted:
		return &NotHeldError{Why: "it shows no deletion of the namespace " + name}
	case d.late:
		return tooLate(d)
	case d.encrypted:
		return &NotHeldError{TooLate: true, Why: "namespaces are encrypted at rest, so it does not show when the deletion of " + name + " began"}
	}
	u.deletions[d.Key] = d
	return nil
}

func (u Undo) addNamed(arg string, last map[Key]Deletion) error {
	_, name, _ := strings.Cut(arg, "/")
	err := &NotHeldError{Why: "it shows no deletion of " + arg}
	found := false
	for _, d := range u.past.Deletions {
		switch {
		case d.Revision != last[d.Key].Revision, name != "" && d.Name != name:
		case !d.late:
			u.deletions[d.Key] = d
			found = true
		case name != "":
			err = tooLate(d)
		}
	}
	if found {
		return nil
	}
	return err
}

func tooLate(d Deletion) *NotHeldError {
	return &NotHeldError{TooLate: true, Why: fmt.Sprintf("it begins after the deletion of %s, which began %s", d.Key, d.When())}
}

// Span returns the oldest and the newest revision at which an object is read.
func (u Undo) Span() (first, last int64) {
	all := slices.SortedFunc(maps.Values(u.deletions), byRevision)
	return all[0].Revision - 1, all[len(all)-1].Revision - 1
}

func byRevision(a, b Deletion) int {
	return cmp.Or(cmp.Compare(a.Revision, b.Revision), cmp.Compare(a.Key.String(), b.Key.String()))
}

// Extract is like the function Extract, with each object as it was at its moment.
func (u Undo) Extract(ctx context.Context, from History, prefix string) (map[string][]byte, error) {
	_, last := u.Span()
	return extract(ctx, from, prefix, u.selection, func(k Key, c backup.Change) bool {
		if d, selected := u.deletionOf(k); selected {
			return c.Revision < d.Revision
		}
		if c.Revision > last || c.Deleted || k.Namespace != "" && k != kubeadmConfig {
			return false
		}
		// What the objects need may have been deleted with them, or before some of them. And an API server
		// that gets a definition in deletion deletes its objects.
		m, _ := Metadata(c.Value)
		return m.DeletionTimestamp == nil
	})
}

// Check returns a *NotHeldError if a namespace among the extracted values is already being deleted. A log that begins
// in the middle of a deletion does not show that, because it lacks the values from before.
func (u Undo) Check(values map[string][]byte, prefix string) error {
	for _, d := range u.deletions {
		if m, _ := Metadata(values[prefix+"/namespaces/"+d.Name]); len(u.selection.Names) == 0 && m.DeletionTimestamp != nil {
			return tooLate(d)
		}
	}
	return nil
}

// deletionOf returns the deletion that decides an object's moment.
func (u Undo) deletionOf(k Key) (Deletion, bool) {
	if len(u.selection.Names) == 0 && k.Namespace != "" {
		k = Key{Resource: objects.Namespaces, Name: k.Namespace}
	}
	d, found := u.deletions[k]
	return d, found
}

// deletionOfServed is deletionOf for an object as an API server names it.
func (u Undo) deletionOfServed(resource schema.GroupResource, namespace, name string) (Deletion, bool) {
	return u.deletionOf(KeyOf(resource, namespace, name))
}

// Selection returns the selection without the objects that were not deleted.
func (u Undo) Selection() objects.Selection {
	s := u.selection
	s.Only = func(resource schema.GroupResource, namespace, name string) bool {
		_, deleted := u.deletionOfServed(resource, namespace, name)
		return deleted
	}
	return s
}

// Undone returns the deletions that a set takes back, oldest first.
func (u Undo) Undone(set objects.Set) []Deletion {
	undone := map[Key]Deletion{}
	for _, o := range set.Objects {
		if d, found := u.deletionOfServed(o.Resource.GroupResource(), o.GetNamespace(), o.GetName()); found && !o.Needed {
			undone[d.Key] = d
		}
	}
	return slices.SortedFunc(maps.Values(undone), byRevision)
}

// Earlier returns what was deleted in a selected namespace shortly before the namespace itself, and so does
// not come back with it. Tools that uninstall an application work in that order.
func (u Undo) Earlier() (all []Deletion) {
	const shortly = 10 * time.Minute
	if len(u.selection.Names) > 0 {
		return nil
	}
	for _, d := range u.past.Notable(u.selection.Namespaces) {
		namespace, _ := u.deletionOf(d.Key)
		recent := d.Time.IsZero() || namespace.Time.Sub(d.Time) <= shortly
		if d.Namespace != "" && d.Revision < namespace.Revision && recent {
			all = append(all, d)
		}
	}
	return all
}
