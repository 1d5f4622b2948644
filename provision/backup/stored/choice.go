package stored

import (
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/kube/objects"
)

// StandInTime bounds the life of a stand-in: an object that a controller or a person makes in place of a deleted one,
// without its data. It is made within that time after the deletion, and mostly deleted as soon.
const StandInTime = 24 * time.Hour

// Choice is a deletion that is undone, with the other deletions of an object of that name.
type Choice struct {
	Chosen Deletion
	Others []Deletion // oldest first
	// Doubt says why the user may well mean another one. It is "" if the user has chosen, or nothing speaks for another.
	Doubt string
}

// Deleted returns those objects of a set whose own deletion is undone, such as a namespace without its contents.
func (u Undo) Deleted(set objects.Set) (all []objects.Object) {
	for _, o := range set.Objects {
		if _, deleted := u.deletions[keyOfObject(o)]; deleted && !o.Needed {
			all = append(all, o)
		}
	}
	return all
}

func keyOfObject(o objects.Object) Key {
	return KeyOf(o.Resource.GroupResource(), o.GetNamespace(), o.GetName())
}

// Choices returns the deletions of a set that are not the only ones of their name among the known ones.
func (u Undo) Choices(set objects.Set, known []Deletion) (all []Choice) {
	byKey, held := map[Key][]Deletion{}, map[Key]bool{}
	for _, d := range known {
		byKey[d.Key] = append(byKey[d.Key], d)
	}
	for _, o := range set.Objects {
		held[keyOfObject(o)] = true
	}
	for _, o := range u.Deleted(set) {
		c := Choice{Chosen: u.deletions[keyOfObject(o)]}
		for _, d := range c.Chosen.contents { // the set leaves some out
			held[d.Key] = true
		}
		if c.Others = slices.DeleteFunc(byKey[c.Chosen.Key], c.Chosen.same); len(c.Others) == 0 {
			continue
		}
		if !slices.Contains(u.wanted, c.Chosen.Revision) {
			c.Doubt = c.doubt(o, held)
		}
		all = append(all, c)
	}
	return all
}

// doubt judges the object of the chosen deletion. held has all that was in it, if it is a namespace.
func (c Choice) doubt(o objects.Object, held map[Key]bool) string {
	shortLived := c.Chosen.Time.Sub(o.Created) < StandInTime
	switch {
	case c.Others[len(c.Others)-1].Revision > c.Chosen.Revision:
		return "its last deletion cannot be undone from the history that has the earlier one"
	case o.Is(objects.Namespaces) && shortLived:
		return c.lostContents(o.Restored, held)
	case o.Is(objects.Claims) && !o.Restored:
		return "it was made again in between, so the last claim may lack the data of the first"
	case shortLived && !o.Restored:
		return "it was made again in between and lived less than a day, so it may lack what the first one held"
	}
	return ""
}

// lostContents says what an earlier namespace had that the chosen one may lack, or returns "".
func (c Choice) lostContents(restored bool, held map[Key]bool) string {
	for _, earlier := range slices.Backward(c.Others) {
		for _, d := range earlier.contents {
			// A restore leaves finished tasks out, and any custom resource may be one.
			mayStayAway := d.controlled || d.Kind() == "pods" || d.Kind() == "jobs" || restored && d.Group != ""
			switch {
			case d.Kind() == objects.Claims && !restored:
				return "it was made again in between, so " + d.Key.String() + " may lack its data the last time"
			case !held[d.Key] && !mayStayAway && !d.isMadeForEachNamespace():
				return "the last time it lacked " + d.Key.String() + ", which it had before"
			}
		}
	}
	return ""
}

func (k Key) isMadeForEachNamespace() bool {
	return k.Kind() == objects.Accounts && k.Name == "default" || k.Kind() == "configmaps" && k.Name == "kube-root-ca.crt"
}
