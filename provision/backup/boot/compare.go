package boot

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/backup/stored"
)

// Unserved counts the objects of one resource that etcd holds, and that the API server did not serve.
type Unserved struct {
	Resource string `json:"resource"` // as the keys name it, which lack the group of built-in kinds
	Objects  int64  `json:"objects"`
	Example  string `json:"example"` // "namespace/name"
}

func (u Unserved) String() string {
	return fmt.Sprintf("%s: %d stored, such as %s", u.Resource, u.Objects, u.Example)
}

// unserved compares etcd's keys with what was listed.
func unserved(keys []stored.Key, served map[stored.Key]bool) []Unserved {
	all := []Unserved{}
	for _, k := range keys {
		if served[k] {
			continue
		}
		i := slices.IndexFunc(all, func(u Unserved) bool { return u.Resource == k.Kind() })
		if i < 0 {
			i = len(all)
			all = append(all, Unserved{Resource: k.Kind(), Example: path.Join(k.Namespace, k.Name)})
		}
		all[i].Objects++
	}
	slices.SortFunc(all, func(a, b Unserved) int { return cmp.Compare(a.Resource, b.Resource) })
	return all
}

// ErrIncomplete means that a backup has booted, but not all that it holds could be read.
var ErrIncomplete = errors.New("not all objects of the backup can be read")

// Complete returns ErrIncomplete, with the resources, unless every stored object was served.
// An aggregated API does not count, because its own server keeps its data.
func (r Result) Complete() error {
	var resources []string
	for _, u := range r.Unread {
		if !slices.Contains(r.Aggregated, u.Resource) {
			resources = append(resources, u.Resource)
		}
	}
	for _, u := range r.Unserved {
		resources = append(resources, u.Resource)
	}
	if len(resources) == 0 {
		return nil
	}
	slices.Sort(resources)
	return fmt.Errorf("%w: %s", ErrIncomplete, strings.Join(slices.Compact(resources), ", "))
}
