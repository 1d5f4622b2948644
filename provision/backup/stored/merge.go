package stored

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// same reports whether two histories show one deletion. One of them may lack its beginning or its end.
func (d Deletion) same(other Deletion) bool {
	switch {
	case d.Key != other.Key:
		return false
	case d.uid != "" && other.uid != "":
		return d.uid == other.uid
	}
	return d.Revision <= other.end && other.Revision <= d.end
}

// joined combines two views of one deletion.
func (d Deletion) joined(other Deletion) Deletion {
	if other.Revision < d.Revision || other.Revision == d.Revision && d.late {
		d, other = other, d
	}
	d.Finished, d.end, d.uid = d.Finished || other.Finished, min(d.end, other.end), cmp.Or(d.uid, other.uid)
	d.contents = slices.Concat(d.contents, other.contents)
	return d
}

// Merge returns each deletion of several histories once, oldest first.
func Merge(lists ...[]Deletion) []Deletion {
	all, places := []Deletion{}, map[Key][]int{}
	for _, d := range slices.Concat(lists...) {
		known := places[d.Key]
		if i := slices.IndexFunc(known, func(at int) bool { return all[at].same(d) }); i >= 0 {
			all[known[i]] = all[known[i]].joined(d)
			continue
		}
		places[d.Key] = append(known, len(all))
		all = append(all, d)
	}
	slices.SortFunc(all, byRevision)
	return all
}

// Gap is a range of revisions whose deletions are unknown. A time is zero if it is not known.
type Gap struct {
	FirstRevision int64     `json:"firstRevision"`
	LastRevision  int64     `json:"lastRevision"`
	From          time.Time `json:"from,omitzero"`
	To            time.Time `json:"to,omitzero"`
}

// String reads "revisions 7 to 9, between 2026-11-23 04:26:01Z and 2026-11-23 04:30:00Z".
func (g Gap) String() string {
	const layout = time.DateTime + "Z"
	text := fmt.Sprintf("revisions %d to %d", g.FirstRevision, g.LastRevision)
	if g.From.IsZero() || g.To.IsZero() {
		return text
	}
	return fmt.Sprintf("%s, between %s and %s", text, g.From.UTC().Format(layout), g.To.UTC().Format(layout))
}

// Gaps returns what lies between some histories, and in none of them.
func Gaps(pasts []Past) (all []Gap) {
	var before Past
	for i, p := range slices.SortedFunc(slices.Values(pasts), func(a, b Past) int { return cmp.Compare(a.From, b.From) }) {
		if i > 0 && p.From > before.To {
			all = append(all, Gap{FirstRevision: before.To + 1, LastRevision: p.From, From: before.Until, To: p.Since})
		}
		if p.To >= before.To {
			before = p
		}
	}
	return all
}
