package snapshot

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/units"
)

// Result describes a completed backup.
type Result struct {
	Path     string          `json:"path"`
	Manifest backup.Manifest `json:"manifest"`
}

// String summarizes the backup in a few lines.
func (b Result) String() string {
	m := b.Manifest
	role, label := "follower", string(m.Verdict)
	if m.Leader {
		role = "leader"
	}
	if !m.Quorum {
		label = "taken WITHOUT QUORUM"
	}
	text := fmt.Sprintf("backup    %s\nsnapshot  %s, revision %d, %d keys, from %s (%s), %s", b.Path, units.Bytes(m.Snapshot.Bytes), m.Snapshot.Revision, m.Snapshot.Keys, m.From, role, label)
	if h := m.Snapshot.Hash; h != nil {
		text += fmt.Sprintf("\nproved    read back and opened; its data at revision %d matches what the members serve (hash %08x)", h.Revision, h.Sum)
	} else {
		text += "\nproved    read back and opened; not compared with what the members serve: " +
			"they did not answer, had compacted that revision, or hold too much to hash"
	}
	if m.Keys == nil {
		return text + "\nkeys      none"
	}
	return text + "\nkeys      the CA set and the encryption-at-rest key, encrypted for " + identityName.ReplaceAllString(SealedFor(*m.Keys), "the cluster's identity")
}

// SealedFor lists who can open a backup's keys.
func SealedFor(k backup.Keys) string {
	return longKey.ReplaceAllString(strings.Join(k.SealedFor, ", "), "$1...")
}

var identityName = regexp.MustCompile(backup.SealedForIdentity + `\w+`)

// longKey is a post-quantum recipient, whose 2,000 characters would fill the screen.
var longKey = regexp.MustCompile(`(age1pq1\w{24})\w+`)
