package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"filippo.io/age"

	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd"
)

// DamageKind is a stable identifier for a defect in a backup.
type DamageKind string

// The kinds of damage.
const (
	ManifestMissing   DamageKind = "manifest-missing"
	ManifestEdited    DamageKind = "manifest-edited" // it differs from what was written, or cannot be read
	SnapshotMissing   DamageKind = "snapshot-missing"
	SnapshotEmpty     DamageKind = "snapshot-empty"     // zero bytes
	SnapshotTruncated DamageKind = "snapshot-truncated" // its end is missing
	SnapshotAltered   DamageKind = "snapshot-altered"   // the checksum does not match
	SnapshotForeign   DamageKind = "snapshot-foreign"   // intact, but not the one in the manifest
	DatabaseDamaged   DamageKind = "database-damaged"   // the checksum matches, but the database is invalid
	ContentsDiffer    DamageKind = "contents-differ"    // differs from the manifest or the voters' hash
	KeysMissing       DamageKind = "keys-missing"
	KeysAltered       DamageKind = "keys-altered"
	KeysUnusable      DamageKind = "keys-unusable" // decrypted, but not this cluster's set
	OtherCluster      DamageKind = "other-cluster"
	Unreadable        DamageKind = "unreadable" // a local file system error
)

// Damage is one thing that is wrong.
type Damage struct {
	Kind DamageKind `json:"kind"`
	What string     `json:"what"`
}

// Report is the result of a verification.
type Report struct {
	Path     string        `json:"path"`
	Whole    bool          `json:"whole"`
	Manifest *Manifest     `json:"manifest,omitempty"` // nil if missing or unreadable
	Damage   []Damage      `json:"damage"`
	Opened   bool          `json:"keysOpened"` // the archive was decrypted and its CA set checked
	At       time.Time     `json:"time"`
	Took     units.Seconds `json:"tookSeconds"`
	// EncryptedWith is that of Contents. Unlike the manifest's, it is known for backups of every release.
	EncryptedWith []string `json:"encryptedWith,omitempty"`
}

// DamagedError means that a backup failed verification.
type DamagedError struct{ Report Report }

func (e *DamagedError) Error() string {
	text := e.Report.Path + " failed verification"
	for _, d := range e.Report.Damage {
		text += fmt.Sprintf("\n%s: %s", d.Kind, d.What)
	}
	return text
}

// Err returns nil for an intact backup, and a *DamagedError otherwise.
func (r Report) Err() error {
	if r.Whole {
		return nil
	}
	return &DamagedError{r}
}

// Expected holds the optional inputs of a verification.
type Expected struct {
	Cluster  string // its name; "" for any
	CASHA256 string // as the hosts report it; "" for any
	// FormerCAs are the fingerprints that the cluster had before its CAs were rotated.
	FormerCAs []string
	Openers   []age.Identity // decrypt the key archive; without them only its checksum is verified
}

// Verify checks the manifest's digest, the snapshot's checksum, the database's
// contents and the key archive. The report lists all damage. For an intact backup,
// Verify records the time if the directory is writable.
func Verify(ctx context.Context, dir string, want Expected) (Report, error) {
	return verifyAs(ctx, dir, filepath.Base(filepath.Clean(dir)), want)
}

// verifyAs is like Verify, with the expected backup name given explicitly.
func verifyAs(ctx context.Context, dir, name string, want Expected) (Report, error) {
	e := readAs(dir, name)
	r := Report{Path: e.Path, Damage: []Damage{}, At: time.Now().UTC().Truncate(time.Second)}
	began := time.Now()
	switch {
	case errors.Is(e.Err, fs.ErrNotExist):
		r.damage(ManifestMissing, "there is no %s: the snapshot's origin is unknown", ManifestFile)
	case e.Err != nil:
		r.damage(ManifestEdited, "%s: %v", ManifestFile, e.Err)
	}
	m := e.Manifest
	if m.Kind == Kind {
		r.Manifest = &m
	}
	if err := verifying(ctx, m.Snapshot.Bytes, func(ctx context.Context) error { return r.check(ctx, dir, m, want) }); err != nil {
		return r, err
	}
	r.Whole = len(r.Damage) == 0
	r.Took = units.Seconds(time.Since(began))
	if r.Whole {
		recordVerification(dir, verification{r.At, m.Digest})
	}
	return r, nil
}

func (r *Report) damage(kind DamageKind, format string, args ...any) {
	r.Damage = append(r.Damage, Damage{kind, fmt.Sprintf(format, args...)})
}

// check adds the files' damage to the report, using the manifest if there is one.
// It returns an error only when ctx ends.
func (r *Report) check(ctx context.Context, dir string, m Manifest, want Expected) error {
	if r.Manifest != nil {
		r.checkCluster(m, want)
	}
	c, err := r.checkSnapshot(ctx, filepath.Join(dir, SnapshotFile), m)
	if err != nil {
		return err
	}
	if c != nil && r.Manifest != nil {
		r.compare(m, *c)
		r.EncryptedWith = c.EncryptedWith
	}
	r.checkArchive(filepath.Join(dir, KeysFile), m, want.Openers)
	return ctx.Err()
}

func (r *Report) checkCluster(m Manifest, want Expected) {
	if want.Cluster != "" && m.Cluster != want.Cluster {
		r.damage(OtherCluster, "it belongs to cluster %s, not %s", m.Cluster, want.Cluster)
	} else if want.CASHA256 != "" && m.CASHA256 != "" && m.CASHA256 != want.CASHA256 && !slices.Contains(want.FormerCAs, m.CASHA256) {
		r.damage(OtherCluster, "it belongs to another cluster named %s: its CA set is %.12s, the hosts' is %.12s", m.Cluster, m.CASHA256, want.CASHA256)
	}
}

// checkSnapshot returns what is in the snapshot; nil when it cannot be known.
func (r *Report) checkSnapshot(ctx context.Context, file string, m Manifest) (*Contents, error) {
	f, err := usertext.OpenRegular(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		r.damage(SnapshotMissing, "there is no %s", SnapshotFile)
		return nil, nil
	case err != nil:
		r.damage(Unreadable, "%v", err)
		return nil, nil
	}
	defer f.Close()
	info, err := etcd.VerifySnapshot(interruptible{ctx, f})
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	wanted := m.Snapshot.Bytes // 0: not known
	switch {
	case err != nil && !errors.Is(err, etcd.ErrCorruptSnapshot):
		r.damage(Unreadable, "%v", err)
	case info.Size == 0:
		r.damage(SnapshotEmpty, "%s has no bytes, want %d", SnapshotFile, wanted)
	case info.Size < wanted:
		r.damage(SnapshotTruncated, "%s has %d bytes of %d (%d %%): its end is missing", SnapshotFile, info.Size, wanted, info.Size*100/wanted)
	case err != nil && wanted == 0:
		r.damage(SnapshotAltered, "%s: %v", SnapshotFile, err)
	case err != nil && info.Size > wanted:
		r.damage(SnapshotAltered, "%s has %d bytes, %d more than expected", SnapshotFile, info.Size, info.Size-wanted)
	case err != nil:
		r.damage(SnapshotAltered, "%s has all its %d bytes, but they do not match the SHA-256 at its end", SnapshotFile, wanted)
	case wanted != 0 && info.SHA256 != m.Snapshot.SHA256:
		r.damage(SnapshotForeign, "%s is intact, but is not the snapshot in the manifest: its SHA-256 is %.12s, not %.12s", SnapshotFile, info.SHA256, m.Snapshot.SHA256)
	default:
		return r.inspect(ctx, file, m)
	}
	return nil, nil
}

// inspect checks the database after its checksum has matched.
func (r *Report) inspect(ctx context.Context, file string, m Manifest) (*Contents, error) {
	c, sum, err := Inspect(ctx, file, m.Snapshot.Hash)
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case err != nil:
		r.damage(DatabaseDamaged, "%v", err)
		return nil, nil
	case m.Snapshot.Hash != nil && sum == nil:
		r.damage(ContentsDiffer, "it does not hold revision %d, which the voters hashed", m.Snapshot.Hash.Revision)
	case sum != nil && *sum != m.Snapshot.Hash.Sum:
		r.damage(ContentsDiffer, "the hash of its data at revision %d is %08x, all voters said %08x", m.Snapshot.Hash.Revision, *sum, m.Snapshot.Hash.Sum)
	}
	return &c, nil
}

// compare compares the contents with the manifest.
func (r *Report) compare(m Manifest, c Contents) {
	for _, of := range []struct {
		what       string
		seen, want int64
	}{
		{"revision", c.Revision, m.Snapshot.Revision}, {"keys", c.Keys, m.Snapshot.Keys}, {"records", c.Records, m.Snapshot.Records},
	} {
		if of.seen != of.want {
			r.damage(ContentsDiffer, "its %s: %d, the manifest says %d", of.what, of.seen, of.want)
		}
	}
	if !slices.Equal(c.Members, m.Snapshot.Members) {
		r.damage(ContentsDiffer, "its members are %v, the manifest says %v", c.Members, m.Snapshot.Members)
	}
}

// checkArchive verifies the key archive's checksum and, given identities, its CA set.
func (r *Report) checkArchive(file string, m Manifest, by []age.Identity) {
	if m.Keys == nil {
		return
	}
	size, sum, err := sumOf(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		r.damage(KeysMissing, "there is no %s", KeysFile)
		return
	case err != nil:
		r.damage(Unreadable, "%v", err)
		return
	case size != m.Keys.Bytes:
		r.damage(KeysAltered, "%s has %d bytes, want %d", KeysFile, size, m.Keys.Bytes)
		return
	case sum != m.Keys.SHA256:
		r.damage(KeysAltered, "the SHA-256 of %s is %.12s, want %.12s", KeysFile, sum, m.Keys.SHA256)
		return
	case len(by) == 0:
		return
	}
	_, err = ReadKeys(file, by, m.CASHA256, m.Time)
	r.Opened = err == nil
	if sealedForOthers := StaysSealed(err) && !Named(by); err != nil && !sealedForOthers {
		r.damage(KeysUnusable, "%s: %v", KeysFile, err)
	}
}

func sumOf(file string) (size int64, sum string, err error) {
	f, err := usertext.OpenRegular(file)
	if err != nil {
		return 0, "", err
	}
	defer f.Close()
	h := sha256.New()
	size, err = io.Copy(h, f)
	return size, hex.EncodeToString(h.Sum(nil)), err
}

// recordVerification records a successful verification. Only listings use it, so write errors are ignored.
func recordVerification(dir string, v verification) {
	data, err := json.Marshal(v)
	if err != nil {
		return
	}
	name := filepath.Join(dir, verifiedFile)
	if os.WriteFile(name+partSuffix, append(data, '\n'), 0o600) == nil {
		_ = os.Rename(name+partSuffix, name)
	}
}

// interruptible is a reader that fails once its context ends.
type interruptible struct {
	ctx context.Context
	r   io.Reader
}

func (i interruptible) Read(p []byte) (int, error) {
	if err := i.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := i.r.Read(p)
	noteRead(i.ctx, n)
	return n, err
}
