package rotate

import (
	"context"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/keyring"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/rehearse"
	"github.com/ha-install/ha-install/provision/step/rejoin"
	"github.com/ha-install/ha-install/templates"
)

// EncryptionKey replaces the key that encrypts Secrets, and writes all Secrets again. With Finish, it
// drops the old key, once etcd has shown that no Secret needs it. Either resumes an interrupted run.
func EncryptionKey(o KeyOptions) session.Workflow { return encryptionKey().workflow(o) }

func encryptionKey() keyKind {
	return keyKind{
		Kind: keyring.Secrets, verb: "certs rotate-encryption-key", name: "key for Secrets",
		beginCommand:  "ha-install certs rotate-encryption-key INVENTORY",
		finishCommand: "ha-install certs rotate-encryption-key --finish INVENTORY",
		flags:         []keyFlag{{certs.APIServer, "encryption-provider-config", templates.EncryptionConfigPath}},
		loaded:        encryptionLoaded,
		byHand:        "https://kubernetes.io/docs/tasks/administer-cluster/encrypt-data/#rotating-a-decryption-key",
		begin:         beginEncryptionKey, finish: finishEncryptionKey,
	}
}

func beginEncryptionKey(_ context.Context, r *keyRotation) ([]phase.Stage, error) {
	secrets, err := r.storedSecrets()
	var work rehearse.Work
	if r.settled() { // an interrupted run must first bring its master back
		work = rehearse.Work{Restarts: true, Checks: []phase.Check{secrets.writable()}}
	}
	return slices.Concat([]phase.Stage{phase.One(rehearse.Phase(r.Session, work))}, r.restarts, []phase.Stage{
		phase.One(secrets.rewrite(r.restartsDue)),
		phase.One(controlplane.Verify(r.Kit)),
		r.advise(func(context.Context) ([]string, error) {
			return []string{
				"all Secrets are encrypted with " + r.target().ID + ", and the API servers still accept the old key; left to do:",
				"ha-install backup create INVENTORY, because older backups need the old key",
				"then run " + r.finishCommand,
			}, nil
		}),
	}), err
}

func finishEncryptionKey(ctx context.Context, r *keyRotation) ([]phase.Stage, error) {
	secrets, err := r.storedSecrets()
	if err != nil {
		return nil, err
	}
	retired, err := r.retiredKeys(ctx)
	return slices.Concat([]phase.Stage{
		phase.One(rehearse.Phase(r.Session, rehearse.Work{Restarts: true})),
		phase.One(secrets.rewrite(false)), // a restore may have brought older ones back
		phase.InParallel(r.Cluster.ControlPlanes(), func(ih inventory.Host) phase.Phase { return r.keepRetired(ih, retired) }),
	}, r.restarts, []phase.Stage{
		phase.One(controlplane.Verify(r.Kit)),
		r.advise(func(context.Context) ([]string, error) {
			return []string{
				"the API servers accept only " + r.target().ID + " now",
				"older backups still restore: the masters keep the old key in " + keyring.RetiredPath,
				"if somebody has the old key and a copy of etcd's data, change the passwords in your Secrets too",
			}, nil
		}),
	}), err
}

// retiredKeys returns the keys that this run drops, and those that any master has kept.
func (r *keyRotation) retiredKeys(ctx context.Context) (all []keyring.Key, _ error) {
	for _, m := range r.masters {
		all = append(all, m.ring.Former...)
	}
	kept, err := session.Gather(ctx, r.Session, r.Cluster.ControlPlanes(), func(ctx context.Context, _ inventory.Host, h host.Host) ([]keyring.Key, error) {
		return keyring.Retired(ctx, h)
	})
	for _, own := range kept {
		all = append(all, own...)
	}
	return all, err
}

func (r *keyRotation) keepRetired(ih inventory.Host, keys []keyring.Key) phase.Phase {
	files := hostfiles.FromTemplates([]templates.File{keyring.RetiredFile(keys)})
	p := r.FileStep("keep", ih, session.Files{Due: func(ctx context.Context, h host.Host) ([]host.File, error) { return rejoin.Differing(ctx, h, files) }})
	p.Explain = phase.Explains(phase.Change{Kind: phase.ChangeSecret, Name: keyring.RetiredPath, Text: "the old key, for restores of older backups", Withheld: phase.WithheldSecret})
	return p
}

// encryptionMetric has the SHA-256 of the file in force, since Kubernetes 1.34.
var encryptionMetric = regexp.MustCompile(`\napiserver_encryption_config_controller_last_config_info\{[^}]*\bhash="sha256:([0-9a-f]{64})"`)

func encryptionLoaded(ctx context.Context, client *kube.Client, h host.Reader) (bool, error) {
	file, err := h.ReadFile(ctx, templates.EncryptionConfigPath)
	if err != nil {
		return false, err
	}
	metrics, err := client.Discovery().RESTClient().Get().AbsPath("/metrics").DoRaw(ctx)
	found := encryptionMetric.FindSubmatch(metrics)
	return found == nil || string(found[1]) == fmt.Sprintf("%x", sha256.Sum256(file)), err
}

// storedSecrets says where the API servers store Secrets.
func (r *keyRotation) storedSecrets() (storedSecrets, error) {
	s := storedSecrets{Session: r.Session, key: r.target(), directory: backup.DefaultPrefix + "/secrets/"}
	for _, m := range r.masters {
		for _, prefix := range m.flag(certs.APIServer, "etcd-prefix") {
			s.directory = backup.CleanPrefix(prefix) + "/secrets/"
		}
		if strings.Contains(strings.Join(m.flag(certs.APIServer, "etcd-servers-overrides"), ","), "/secrets#") {
			return s, r.notOurs("--etcd-servers-overrides keeps the Secrets in another etcd")
		}
	}
	return s, nil
}
