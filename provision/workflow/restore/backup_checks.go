package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/atrest"
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/keyring"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot/onmasters"
	"github.com/ha-install/ha-install/templates"
)

// storage is how a master's API server reads etcd.
type storage struct {
	prefix   string
	keyFile  string // on the host; "" without encryption
	keys     atrest.Keys
	document []byte // of keyFile
}

// checkAgainstCluster compares what is in the snapshot with the masters and the Nodes. It joins one
// *ConflictError per problem.
func (r *InPlace) checkAgainstCluster(ctx context.Context) error {
	// A resumed run has been checked, and may lack the snapshot. Current data fits its own cluster.
	if r.Resumed || r.SourceIsCurrent || r.restored != nil || r.onlyPushed() {
		return nil
	}
	masters, err := r.readStorage(ctx)
	if err != nil {
		return err
	}
	first := r.Cluster.ControlPlanes()[0].Name
	prefix := masters[first].prefix
	records, err := r.Source.Records(func(key string) bool {
		return strings.HasPrefix(key, prefix+secretsDir) || strings.HasPrefix(key, prefix+nodesDir) || strings.HasSuffix(key, backup.KubeadmConfigKey)
	})
	if err != nil {
		return err
	}
	if found := backup.PrefixIn(records, prefix); found != prefix {
		return otherPrefixError(found, first, prefix)
	}
	inBackup := func(node string) bool { return records[prefix+nodesDir+node] != nil }
	nodesErr := r.checkUnlisted(ctx, inBackup)
	maps.DeleteFunc(records, func(key string, _ []byte) bool { return !strings.HasPrefix(key, prefix+secretsDir) })
	return phase.Join(r.checkKeys(ctx, masters, records), nodesErr)
}

func otherPrefixError(ofBackup, who, has string) error {
	return &failure.ConflictError{
		What: fmt.Sprintf("the backup's objects are under the etcd-prefix %s, but %s has %s", ofBackup, who, has),
		Why:  "the API servers would not find them, and would start an empty cluster",
		Run:  "use the inventory of the backup's cluster, which has etcd-prefix " + ofBackup + " in the API server's extraArgs, or use another backup",
	}
}

func (r *InPlace) readStorage(ctx context.Context) (map[string]storage, error) {
	return session.Gather(ctx, r.Session, r.Cluster.ControlPlanes(), func(ctx context.Context, _ inventory.Host, h host.Host) (storage, error) {
		return storageOf(ctx, r.Cluster, h)
	})
}

// storageOf reads a master's manifest, which the restore keeps. A missing one is written from the inventory.
func storageOf(ctx context.Context, c *inventory.Cluster, h host.Reader) (s storage, _ error) {
	manifest, err := h.ReadFile(ctx, layout.APIServerManifest)
	var pod corev1.Pod
	switch {
	case errors.Is(err, fs.ErrNotExist):
		s = storage{prefix: prefixOf(c), keyFile: templates.EncryptionConfigPath}
		if carried := templates.CarriedBy(c); carried != nil {
			s.keyFile = carried.Encryption
		}
	case err != nil:
		return s, err
	case yaml.Unmarshal(manifest, &pod) != nil || len(pod.Spec.Containers) == 0:
		return s, errors.New(layout.APIServerManifest + " is not a pod\nrun: move it out of its directory; the restore then writes it from the inventory")
	default:
		s = storageOfPod(pod)
	}
	if s.keyFile == "" {
		return s, nil
	}
	if s.document, err = h.ReadFile(ctx, s.keyFile); err == nil {
		s.keys, err = atrest.Parse(s.document)
	}
	if err != nil {
		return s, fmt.Errorf("%s: %w\nrun: copy that file from another master; the API server cannot start without it", s.keyFile, err)
	}
	return s, nil
}

func storageOfPod(pod corev1.Pod) storage {
	s, container := storage{prefix: backup.DefaultPrefix}, pod.Spec.Containers[0]
	for _, arg := range slices.Concat(container.Command, container.Args) {
		switch name, value, _ := strings.Cut(arg, "="); name {
		case "--etcd-prefix":
			s.prefix = backup.CleanPrefix(value)
		case "--encryption-provider-config":
			s.keyFile = value
		}
	}
	inPod, longest := s.keyFile, 0
	for _, m := range container.VolumeMounts {
		rest, below := strings.CutPrefix(inPod+"/", path.Clean(m.MountPath)+"/")
		i := slices.IndexFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == m.Name && v.HostPath != nil })
		if below && i >= 0 && len(m.MountPath) > longest {
			s.keyFile, longest = path.Join(pod.Spec.Volumes[i].HostPath.Path, rest), len(m.MountPath)
		}
	}
	return s
}

// prefixOf returns the inventory's etcd-prefix.
func prefixOf(c *inventory.Cluster) string {
	return backup.PrefixOf(c.Spec.Kubeadm.ExtraArgs("apiServer"))
}

// checkKeys refuses masters that could not read the backup's Secrets. The snapshot's Secrets prove
// it, even for a backup without keys. The backup's own key counts only if there are none.
func (r *InPlace) checkKeys(ctx context.Context, masters map[string]storage, secrets map[string][]byte) error {
	var own *atrest.Keys
	needed := keysNeeded(secrets)
	if len(secrets) == 0 {
		document := r.backupEncryption()
		if keys, err := atrest.Parse(document); err == nil && document != nil {
			own = &keys
		}
		if ring, err := keyring.ParseSecrets(document); err == nil {
			needed = []string{ring.Current.ID}
		}
	}
	if err := r.findFormerKeys(ctx, masters, needed); err != nil {
		return err
	}
	var refused []string
	why := "none of their keys is the backup's"
	for _, name := range slices.Sorted(maps.Keys(masters)) {
		keys, unreadable := masters[name].keys, 0
		for key, stored := range secrets {
			if _, readable := keys.Open(ctx, "secrets", key, stored); !readable {
				unreadable++
			}
		}
		if unreadable > 0 {
			refused, why = append(refused, name), fmt.Sprintf("their keys do not decrypt %d of its %d Secrets (%s)", unreadable, len(secrets), cmp.Or(strings.Join(needed, ", "), "not encrypted"))
		} else if own != nil {
			same, err := keys.Reads(ctx, *own)
			if err != nil {
				return err
			}
			if !same {
				refused = append(refused, name)
			}
		}
	}
	if len(refused) == 0 {
		return nil
	}
	return r.otherKeyError(refused, why, masters[refused[0]].keyFile)
}

// backupEncryption returns the backup's own encryption file, or nil if it has none that this run can open.
func (r *InPlace) backupEncryption() []byte {
	files, _ := backup.OpenKeys(r.Source.KeysFile(), slices.Concat(r.Openers, r.Expected.Openers))
	return files[templates.EncryptionConfigPath]
}

func (r *InPlace) otherKeyError(masters []string, why, keyFile string) error {
	e := &failure.ConflictError{
		What: "the backup's Secrets are encrypted with another key than that on " + strings.Join(masters, ", "),
		Why:  why + ", so the API servers would never become ready on the restored data",
		Run:  "add the providers that the cluster had at the backup to " + keyFile + " on every master, after the present ones; then the same command again",
	}
	if keyFile == "" {
		e.Why = "their API servers run without --encryption-provider-config, and would never become ready on the restored data"
		e.Run = "restore to new hosts, which get the backup's key; or use a backup without encryption"
	} else if r.Source.Manifest.Keys != nil {
		keys, where := filepath.Join(r.Source.Dir, backup.KeysFile), ""
		if dir, onMaster := onmasters.DirOf(r.Source.Dir); onMaster {
			keys, where = path.Join(dir, backup.KeysFile), ", on the master that has the backup"
		}
		e.Run += ". This prints them" + where + ": " + advice.New("age --decrypt --identity KEY %s | tar -xO %s",
			keys, strings.TrimPrefix(templates.EncryptionConfigPath, "/")).String()
		if r.backupEncryption() == nil {
			e.Run = "if ha-install has replaced that key, add --identity or --passphrase-file, so that it comes from the backup. Otherwise, " + e.Run
		}
	}
	return e
}
