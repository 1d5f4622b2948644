package snapshot

import (
	"context"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/snapshot/onmasters"
	"github.com/ha-install/ha-install/templates"
)

// reuse is the age up to which a rerun keeps the backup from before its change began.
const reuse = 24 * time.Hour

// KeepBackup takes one on the masters, unless done says that there is nothing left to change. done may be nil.
// The workflow ends by fetching it. change tells a rerun from another change, such as "remove cp-2".
func KeepBackup(s *session.Session, o Options, change string, done func(context.Context) (bool, error)) phase.Phase {
	FetchAtEnd(s, o)
	return KeepBackupOnMasters(s, o, change, done)
}

// KeepBackupOnMasters is Backup for a workflow that lists Fetch itself.
func KeepBackupOnMasters(s *session.Session, o Options, change string, done func(context.Context) (bool, error)) phase.Phase {
	return phase.Phase{
		Name: "backup", Done: done,
		Do: func(ctx context.Context) error {
			_, err := BeforeChange(ctx, s, o, onmasters.Change{Name: change, Reuse: reuse}, nil)
			return err
		},
		Explain: func(ctx context.Context) ([]phase.Change, error) {
			// The size is a notice, because a saved plan must stay valid while the database grows.
			if size := Size(s.Etcd.Probe(ctx, etcd.Options{ReadOnly: true})); size > 0 && !o.LeaveOnMasters {
				phase.Tell(ctx, "the backup is first kept on the masters; at the end this machine fetches up to "+units.Bytes(size)+
					", compressed, unless you add --leave-backup-on-masters")
			}
			return Explain(o), nil
		},
	}
}

// KeepKubernetesDir copies a master's /etc/kubernetes. It never overwrites a copy, which a resumed run
// would fill with changed files.
func KeepKubernetesDir(h host.Host, to string) phase.Phase {
	return phase.Phase{
		Name: "keep", Host: h.Name(),
		Done: func(ctx context.Context) (bool, error) { return system.Exists(ctx, h, to) },
		Do:   system.Running(h, "sh", "-c", controlplane.CopyDirScript, "sh", templates.KubernetesDir, to),
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeFile, Name: to, New: true, Withheld: phase.WithheldSecret, Text: "a copy of /etc/kubernetes of " + h.Name(),
		}),
	}
}
