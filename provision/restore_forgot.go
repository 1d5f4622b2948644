package provision

import (
	"strings"

	"github.com/ha-install/ha-install/inventory"
)

// forgot returns the masters whose new member has run and then lost its data. Restored
// from the snapshot, such a member would rejoin under its old ID without its votes and
// acknowledged entries. A majority that includes it could drop committed writes. served
// reports that clients may have written to the new cluster.
//
// All masters stop before the first gets new data, and all have it before the first etcd
// starts. So if any master has new data, every static pod belongs to the new cluster.
func (n restoreNote) forgot(c *inventory.Cluster, seen map[string]masterSeen) (names []string, served bool) {
	var exchanged, started bool
	for _, ih := range c.ControlPlanes() {
		m, here := seen[ih.Name]
		if !here || !n.has(ih) || m.bare() {
			continue
		}
		exchanged = exchanged || m.token == n.Token
		started = started || m.manifest["etcd"]
		served = served || m.manifest["kube-apiserver"]
		if m.token != n.Token {
			names = append(names, ih.Name)
		}
	}
	if !exchanged || !started {
		return nil, false
	}
	return names, served && len(names) > 0
}

// resume returns the note with which to resume the interrupted run. If a new member lost
// its data, all members are recreated under a new token. That is refused once clients
// may have written to the new cluster.
func (n restoreNote) resume(c *inventory.Cluster, seen map[string]masterSeen) (restoreNote, error) {
	names, served := n.forgot(c, seen)
	if len(names) == 0 {
		return n, nil
	}
	lost := strings.Join(names, ", ")
	if served {
		return n, &ConflictError{
			What: lost + " has lost its new data while the " + n.Verb + " was unfinished",
			Why:  "the new cluster is already serving: a member restored from the backup would forget its votes, and later writes could be lost",
			Run:  "ha-install recover INVENTORY, which finishes with the data of the other masters and says what happens to " + lost,
		}
	}
	n.Former, n.Token, n.Began = n.Token, newToken(c.Metadata.Name), beganNow(seen)
	return n, nil
}

// made reports whether a master's data comes from this note's restore.
func (n restoreNote) made(m masterSeen) bool {
	return m.token != "" && (m.token == n.Token || m.token == n.Former)
}
