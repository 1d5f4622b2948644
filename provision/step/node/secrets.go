package node

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/agreement"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/keyring"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/look"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/templates"
)

// Secrets are shared by all masters: the CA set and the key for encryption at rest. This
// process or the user creates them once. They are written only to the masters' disks.
type Secrets struct {
	CA         *pki.CASet
	Encryption []byte // the EncryptionConfiguration document
	// Carried are an adopted cluster's own files. One of them may hold Encryption.
	Carried []templates.File
	// Identity is set only for the secrets of a backup. ShareIdentity puts it on the masters.
	Identity backup.Identity
	// OfTrial means that the masters get an identity of their own instead. Production's would open its later backups.
	OfTrial bool
	// generated is set if this run generated the CA set. A plan hides such content, because the
	// next run would generate a different one.
	generated bool
	// ownKeys are the masters that an interrupted rotation of a key has left at another step.
	ownKeys []string
	// retired are the former keys for Secrets that any master has kept.
	retired []keyring.Key
	// archived are all files of a backup's keys, by path.
	archived archivedFiles
}

// Archive returns the secrets as the files of a backup.
func (s *Secrets) Archive() []templates.File {
	carried := slices.DeleteFunc(slices.Clone(s.Carried), func(f templates.File) bool { return f.Path == templates.EncryptionConfigPath })
	return slices.Concat(s.CA.Files(), []templates.File{templates.EncryptionFile(s.Encryption)}, carried)
}

// SecretFiles returns the secrets as files of a master. In an adopted cluster it replaces
// nothing but the keys of a host that has yet to join.
func SecretFiles(ctx context.Context, k *Kit, ih inventory.Host) (host.Host, []host.File, error) {
	h, err := k.Host(ih.Name)
	if err != nil || !k.Cluster.IsAdopted() {
		return h, k.Secrets.withoutOwnKeys(ih.Name, hostfiles.FromTemplates(append(k.Secrets.Archive(), k.Secrets.retiredFiles()...))), err
	}
	files := append(k.Secrets.CA.Files(), k.Secrets.Carried...)
	var paths []string
	for _, f := range files {
		paths = append(paths, f.Path)
	}
	missing, err := hostfiles.Missing(ctx, h, paths)
	encryption := templates.CarriedBy(k.Cluster).Encryption
	files = slices.DeleteFunc(files, func(f templates.File) bool {
		key := f.Path == encryption || kubeadmWrites(f.Path)
		return !slices.Contains(missing, f.Path) && (!key || k.Facts[ih.Name].Etcd)
	})
	return h, hostfiles.FromTemplates(files), err
}

// EnsureSecrets takes the CA set from a master of this cluster, or else from the
// inventory's directory, or else generates it.
func EnsureSecrets(k *Kit) phase.Phase {
	return phase.Phase{
		Name:  "secrets",
		Local: true,
		Done: func(ctx context.Context) (bool, error) {
			found, err := findSecrets(ctx, k)
			if err != nil && k.Established && k.BackupSecrets == nil {
				err = NamingTheOdd(ctx, k.Session, err)
			}
			if k.Secrets = found; found != nil {
				tellTrustedIssuers(ctx, found.CA)
			}
			return found != nil, err
		},
		Do: func(ctx context.Context) error {
			if k.InitStarted {
				return fmt.Errorf("a master has etcd data, but no master has the cluster's CA set: restore %s on one of them first", kubehost.PKIDir)
			}
			ca, generated, err := givenOrNewCA(k.Session)
			if err != nil {
				return err
			}
			key, err := pki.NewEncryptionKey()
			if err != nil {
				return err
			}
			k.Secrets = &Secrets{CA: ca, Encryption: templates.EncryptionConfig(key), generated: generated}
			return k.carryNewKey(ctx)
		},
		Explain: func(ctx context.Context) ([]phase.Change, error) { return explainSecrets(ctx, k) },
	}
}

// NamingTheOdd replaces an error about the masters' secrets by one that names the file and the master, if a majority can tell.
func NamingTheOdd(ctx context.Context, s *session.Session, err error) error {
	if odd := agreement.Refusal(ctx, s); odd != nil {
		return odd
	}
	return err
}

// RequireAgreement makes the refusal of EnsureSecrets before the steps that come ahead of it.
func RequireAgreement(ctx context.Context, k *Kit) error {
	if _, err := EnsureSecrets(k).Done(ctx); errors.As(err, new(*failure.ConflictError)) {
		return err
	}
	return nil
}

// givenOrNewCA reports whether it has generated the set, or a part of it.
func givenOrNewCA(s *session.Session) (ca *pki.CASet, generated bool, err error) {
	generate := func() (*pki.CASet, error) { generated = true; return pki.New(time.Now()) }
	if s.Cluster.Spec.PKI.Directory == "" {
		ca, err = generate()
	} else {
		ca, err = inputs.LoadProvidedCAWith(s, generate)
	}
	return ca, generated, err
}

// tellTrustedIssuers warns of a set that an earlier release, or kubeadm, has installed with its chain.
func tellTrustedIssuers(ctx context.Context, ca *pki.CASet) {
	for _, name := range ca.TrustedIssuers() {
		phase.Tell(ctx, path.Join(kubehost.PKIDir, name)+" also holds the issuer of its CA, so every other CA of that issuer can issue logins; "+
			"to end that, run ha-install certs rotate-ca INVENTORY")
	}
}

// findSecrets reads the CA set from the masters marked as this cluster's. It returns
// nil, nil if none has a complete set yet.
func findSecrets(ctx context.Context, k *Kit) (*Secrets, error) {
	var found *Secrets
	var at string
	var behind []string
	held, err := secretsByMaster(ctx, k)
	if err != nil {
		return nil, err
	}
	for _, ih := range k.Cluster.ControlPlanes() {
		s := held[ih.Name]
		if s == nil || k.neverUsed(ih, held) || slices.Contains(k.Admission().MissedRotation, ih.Name) {
			continue
		}
		if missedNewKey(s, held) {
			behind = append(behind, ih.Name)
			continue
		}
		if found == nil {
			found, at = s, ih.Name
		} else if err := RequireSameSecrets(at, ih.Name, found, s); err != nil {
			return nil, err
		}
		found.noteOwnKeys(ih.Name, s)
		found.retired = append(found.retired, s.retired...)
	}
	if found != nil {
		found.ownKeys = append(found.ownKeys, behind...)
	}
	if k.BackupSecrets != nil { // generate nothing: only the backup's own keys can decrypt its data
		if found != nil {
			if err := RequireSameSecrets("the backup", at, k.BackupSecrets, found); err != nil {
				return nil, err
			}
		}
		return k.BackupSecrets, nil
	}
	return found, checkGivenCA(ctx, k, found)
}

// secretsByMaster reads all masters at once. One without a complete set of this cluster has nil.
func secretsByMaster(ctx context.Context, k *Kit) (map[string]*Secrets, error) {
	return session.Gather(ctx, k.Session, k.Cluster.ControlPlanes(), func(ctx context.Context, ih inventory.Host, h host.Host) (*Secrets, error) {
		if k.Cluster.IsAdopted() && k.Established && !k.Facts[ih.Name].Etcd {
			return nil, nil // an interrupted push may have left a part of the files
		}
		if k.Facts[ih.Name].Marker.Cluster == k.Cluster.Metadata.Name {
			look.Take(ctx, h, func(q *look.Questions) {
				_, _ = keyring.Retired(ctx, q)
				for _, name := range pki.Names {
					q.Files = append(q.Files, path.Join(kubehost.PKIDir, name))
				}
			})
		}
		s, err := readWithRetiredKeys(ctx, withNewCAs(h, k.Admission().Rotation), k.Cluster)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, state.ErrNotOurs) {
			return nil, nil
		}
		return s, err
	})
}

// RequireSameSecrets refuses to choose between different secrets. Overwriting either would make
// some data unreadable. Masters that a rotation has left one step apart count as the same.
func RequireSameSecrets(one, other string, a, b *Secrets) error {
	switch {
	case a.CA.Fingerprint() != b.CA.Fingerprint():
		return &failure.ConflictError{
			What: fmt.Sprintf("%s and %s have different CA sets", one, other),
			Why:  "one of them belongs to another cluster, or its keys were changed by hand",
			Run:  "put the cluster's own files into " + kubehost.PKIDir + " on both by hand, then the same command again; after an interrupted rotation: ha-install certs rotate-ca --finish INVENTORY",
		}
	case !bytes.Equal(a.Encryption, b.Encryption) && !encryptionStepApart(a, b):
		return &failure.ConflictError{
			What: fmt.Sprintf("%s and %s encrypt Secrets with different keys", one, other),
			Why:  "neither can read what the other writes, and ha-install overwrites neither",
			Run:  "make the file that --encryption-provider-config names identical on all masters, keeping every key: a Secret is unreadable without its key",
		}
	}
	return requireSameTokenKeys(one, other, a, b)
}

// checkGivenCA rejects a CA set in the inventory that differs from the one in use. apply
// does not replace a cluster's CA.
func checkGivenCA(ctx context.Context, k *Kit, found *Secrets) error {
	if found == nil || k.Cluster.Spec.PKI.Directory == "" {
		return nil
	}
	given, err := inputs.LoadProvidedCAWith(k.Session, func() (*pki.CASet, error) { return found.CA, nil })
	if err != nil {
		return err
	}
	switch {
	case given.Fingerprint() == found.CA.Fingerprint():
		return nil
	case !k.Established: // interrupted install: the set already on the masters wins
		phase.Tell(ctx, "the masters hold a different CA set from "+k.Cluster.Spec.PKI.Directory+", from an earlier run; it is kept")
		return nil
	default:
		return &failure.ConflictError{
			What: "the CA set in " + k.Cluster.Spec.PKI.Directory + " is not the cluster's",
			Why:  fmt.Sprintf("the masters have %.12s, spec.pki.directory has %.12s", found.CA.Fingerprint(), given.Fingerprint()),
			Run:  "remove spec.pki.directory from the inventory, or supply the cluster's own files",
		}
	}
}

// ReadSecrets reads a master's secrets. It returns state.ErrNotOurs if the host is marked for
// another cluster. carried is nil unless the cluster is adopted.
func ReadSecrets(ctx context.Context, h state.FileReader, cluster string, carried *templates.Carried) (*Secrets, error) {
	if err := state.RequireOurs(ctx, h, cluster, carried != nil); err != nil {
		return nil, err
	}
	contents, errs := make([][]byte, len(pki.Names)), make([]error, len(pki.Names))
	parallel.Range(pki.Names, func(i int, name string) {
		contents[i], errs[i] = h.ReadFile(ctx, path.Join(kubehost.PKIDir, name))
	})
	ca, err := pki.Load(func(name string) ([]byte, error) {
		i := slices.Index(pki.Names, name)
		return contents[i], errs[i]
	}, time.Now())
	if err != nil {
		return nil, err
	}
	s := &Secrets{CA: ca}
	if carried == nil {
		s.Encryption, err = h.ReadFile(ctx, templates.EncryptionConfigPath)
	} else if s.Carried, err = readCarried(ctx, h, carried); err == nil {
		s.Encryption, err = encryptionInForce(carried, s.Carried)
	}
	return s, err
}

// PushSecrets puts the CA set and the encryption key on a master.
func PushSecrets(k *Kit, ih inventory.Host) phase.Phase {
	h := k.On(ih.Name)
	wanted := func(ctx context.Context) ([]host.File, error) {
		_, files, err := SecretFiles(ctx, k, ih)
		return files, err
	}
	return phase.Phase{
		Name: "certificates", Host: ih.Name,
		Done: phase.Asking(wanted, func(ctx context.Context, files []host.File) (bool, error) {
			differ, err := hostfiles.Differing(ctx, h, files)
			return len(differ) == 0, err
		}),
		Do: phase.Doing(wanted, func(ctx context.Context, files []host.File) error {
			if err := k.moveUnusedKeysAside(ctx, ih, files); err != nil {
				return err
			}
			return hostfiles.Put(ctx, h, files)
		}),
		Explain: phase.Asking(wanted, func(ctx context.Context, files []host.File) ([]phase.Change, error) {
			return ExplainFiles(ctx, k, h, files)
		}),
	}
}

func explainSecrets(_ context.Context, k *Kit) ([]phase.Change, error) {
	set := phase.Change{Kind: phase.ChangeSecret, Name: "CA set", New: true, Withheld: phase.WithheldGenerated}
	if dir := k.Cluster.Spec.PKI.Directory; dir != "" && k.Secrets.generated {
		set.Text = fmt.Sprintf("the cluster's CA is taken from %s, SHA-256 %.12x; the others are generated", dir, sha256.Sum256(k.Secrets.CA.CAPEM()))
	} else if dir != "" {
		set = phase.Change{
			Kind: phase.ChangeSecret, Name: "CA set", New: true, Withheld: phase.WithheldSecret,
			Text: fmt.Sprintf("taken from %s, fingerprint %.12s", dir, k.Secrets.CA.Fingerprint()),
		}
	}
	return []phase.Change{
		set,
		{Kind: phase.ChangeSecret, Name: "key of the encryption at rest", New: true, Withheld: phase.WithheldGenerated},
	}, nil
}
