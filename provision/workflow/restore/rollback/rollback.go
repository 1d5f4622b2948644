// Package rollback says what a restore does to a cluster's objects, from their keys and revisions alone.
package rollback

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/backup/stored"
	"github.com/ha-install/ha-install/provision/run/session"
)

// Revisions has the revision of the last write to each key of etcd.
type Revisions = map[string]int64

// Compare counts the objects below an API server's prefix. Each history numbers its writes by itself,
// so across two of them the revisions say nothing about an object that both have.
func Compare(prefix string, backup, live Revisions, otherHistory bool) session.ObjectChanges {
	all := session.ObjectChanges{OtherHistory: otherHistory}
	counts := map[[2]string]*session.ObjectCount{}
	countOf := func(k stored.Key) *session.ObjectCount {
		row := [2]string{k.Kind(), k.Namespace}
		if counts[row] == nil {
			counts[row] = &session.ObjectCount{Kind: k.Kind(), Namespace: k.Namespace}
		}
		return counts[row]
	}
	for key, then := range backup {
		k, isObject := stored.ParseKey(prefix, key)
		now, exists := live[key]
		switch {
		case !isObject, exists && (otherHistory || now == then):
			continue
		case exists:
			countOf(k).Change++
		default:
			countOf(k).Return++
		}
		if grantsAccess(k) {
			all.Access = append(all.Access, session.AccessObject{Kind: k.Kind(), Namespace: k.Namespace, Name: k.Name, Returns: !exists})
		}
	}
	for key := range live {
		_, stays := backup[key]
		if k, isObject := stored.ParseKey(prefix, key); isObject && !stays {
			countOf(k).Go++
		}
	}
	for _, count := range counts {
		all.Counts = append(all.Counts, *count)
	}
	slices.SortFunc(all.Counts, func(a, b session.ObjectCount) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Namespace, b.Namespace))
	})
	slices.SortFunc(all.Access, func(a, b session.AccessObject) int {
		byKind := cmp.Compare(slices.Index(accessKinds, a.Kind), slices.Index(accessKinds, b.Kind))
		return cmp.Or(byKind, cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	return all
}

// accessKinds has the most powerful kinds first. The tokens of a ServiceAccount that returns are valid again.
var accessKinds = []string{"clusterrolebindings", "rolebindings", "clusterroles", "roles", "secrets", "serviceaccounts"}

// grantsAccess knows a token's Secret only by its name, because its type is encrypted.
func grantsAccess(k stored.Key) bool {
	return slices.Contains(accessKinds, k.Kind()) && (k.Kind() != "secrets" || strings.Contains(k.Name, "token"))
}
