// Package backup stores, verifies and prunes a cluster's backups on the local file
// system. It knows nothing about hosts.
//
// Its folder has all that knows a backup's format, or how a backup is stored and carried.
package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

// The type of a manifest.
const (
	APIVersion = "ha-install.io/v1alpha1"
	Kind       = "Backup"
)

// The files of a backup, each in the backup's own directory.
const (
	SnapshotFile = "snapshot.db"   // as etcd streams it: a database and its SHA-256
	KeysFile     = "keys.tar.age"  // the CA set and the encryption-at-rest key
	ManifestFile = "manifest.json" // the Manifest
	verifiedFile = "verified.json" // when Verify last passed; added later
	nameLayout   = "2006-01-02T15-04-05Z"
)

// Manifest describes a backup's origin and expected contents.
type Manifest struct {
	APIVersion string          `json:"apiVersion"`
	Kind       string          `json:"kind"`
	Cluster    string          `json:"cluster"`
	ClusterID  quorum.MemberID `json:"clusterID"`
	// CASHA256 is pki.CASet.Fingerprint, which tells clusters of the same name apart.
	// Empty if no master reported it.
	CASHA256 string        `json:"caSHA256"`
	Time     time.Time     `json:"time"` // start time; also the directory name
	Took     units.Seconds `json:"tookSeconds"`
	Program  string        `json:"program"` // the version of ha-install
	// Scheduled marks a backup that a master took on schedule. Masters prune copies of
	// these backups only.
	Scheduled bool `json:"scheduled,omitempty"`
	// TakenBy is the master that took a scheduled backup. On the others, that backup is a copy.
	TakenBy string `json:"takenBy,omitempty"`
	// Extra marks a scheduled backup that was taken out of turn, because its period had one already.
	Extra bool `json:"extra,omitempty"`

	From   string          `json:"from"` // the host whose member gave the snapshot
	Member quorum.MemberID `json:"member"`
	Leader bool            `json:"leader"`
	// Quorum says that quorum was proven when the snapshot was taken. Without
	// it the latest acknowledged writes may be missing.
	Quorum  bool         `json:"quorum"`
	Verdict quorum.State `json:"verdict"`
	Members []Member     `json:"members"`

	EtcdVersion       string `json:"etcdVersion"`
	KubernetesVersion string `json:"kubernetesVersion,omitempty"` // empty if no master reported it

	Snapshot Snapshot `json:"snapshot"`
	Keys     *Keys    `json:"keys,omitempty"` // nil: the archive was left out
	// Derived is set if the snapshot was computed from another backup. The fields that describe
	// the members are then that backup's.
	Derived *Derived `json:"derived,omitempty"`
	// Digest is the SHA-256 of this file with these 64 digits left out.
	Digest string `json:"manifestSHA256"`
}

// Member is an entry of etcd's member list when the snapshot was taken.
type Member struct {
	ID      quorum.MemberID    `json:"id"`
	Name    string             `json:"name"`
	PeerURL string             `json:"peerURL"`
	Role    quorum.Role        `json:"role"`
	State   quorum.MemberState `json:"state"`
}

// Snapshot describes the verified database.
type Snapshot struct {
	Bytes    int64  `json:"bytes"`  // of the file, etcd's trailer included
	SHA256   string `json:"sha256"` // of the database: what the trailer says
	Contents `json:"contents"`
	// Hash is the HashKV that all voters agreed on before the snapshot, and that the snapshot
	// matched. It is nil if the voters were unavailable or etcd compacted in between.
	Hash *quorum.Hash `json:"hash,omitempty"`
}

// Keys is the archive with the keys of the cluster.
type Keys struct {
	Bytes  int64  `json:"bytes"`
	SHA256 string `json:"sha256"` // of the encrypted file
	// SealedFor are age recipients, or "passphrase".
	SealedFor []string `json:"sealedFor"`
}

// Name returns the directory name of a backup started at t.
func Name(t time.Time) string { return t.UTC().Format(nameLayout) }

// digestField finds the digest in the raw bytes, so the digest also covers fields
// added by later releases.
var digestField = regexp.MustCompile(`"manifestSHA256": "([0-9a-f]{0,64})"`)

// encode fills in the digest.
func (m Manifest) encode() ([]byte, error) {
	m.APIVersion, m.Kind, m.Digest = APIVersion, Kind, ""
	data, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return nil, err
	}
	data = append(data, '\n')
	at := digestField.FindSubmatchIndex(data)
	sum := sha256.Sum256(data)
	return append(append(bytes.Clone(data[:at[2]]), hex.EncodeToString(sum[:])...), data[at[2]:]...), nil
}

// errEdited means that a manifest is not as it was written.
var errEdited = errors.New("it was changed after it was written: its own SHA-256 does not match")

// decode parses a manifest and checks its digest. It returns the parsed fields
// even with errEdited.
func decode(data []byte) (Manifest, error) {
	var m Manifest
	if err := json.Unmarshal(data, &m); err != nil {
		return m, fmt.Errorf("it cannot be read: %w", err)
	}
	if m.APIVersion != APIVersion || m.Kind != Kind {
		return m, fmt.Errorf("it is a %s of %s, want a %s of %s", m.Kind, m.APIVersion, Kind, APIVersion)
	}
	at := digestField.FindSubmatchIndex(data)
	if at == nil {
		return m, errEdited
	}
	sum := sha256.Sum256(append(bytes.Clone(data[:at[2]]), data[at[3]:]...))
	if hex.EncodeToString(sum[:]) != string(data[at[2]:at[3]]) {
		return m, errEdited
	}
	return m, nil
}
