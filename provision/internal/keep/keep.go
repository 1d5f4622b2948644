// Package keep has the steps that save what a workflow is about to change.
package keep

import (
	"context"

	"github.com/ha-install/ha-install/provision/controlplane"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/internal/hostio"
	"github.com/ha-install/ha-install/provision/internal/steps"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/snapshot"
	"github.com/ha-install/ha-install/templates"
)

// Backup takes one, unless done says that there is nothing left to change. done may be nil.
func Backup(s *session.Session, o snapshot.Options, done func(context.Context) (bool, error)) phase.Phase {
	return phase.Phase{
		Name: "backup", Done: done, Explain: phase.Explains(snapshot.Explain(o)...),
		Do: func(ctx context.Context) error {
			_, err := snapshot.TakeInPhase(ctx, s, o)
			return err
		},
	}
}

// KubernetesDir copies a master's /etc/kubernetes. It never overwrites a copy, which a resumed run
// would fill with changed files.
func KubernetesDir(h host.Host, to string) phase.Phase {
	return phase.Phase{
		Name: "keep", Host: h.Name(),
		Done: func(ctx context.Context) (bool, error) { return hostio.Exists(ctx, h, to) },
		Do:   steps.Run(h, "sh", "-c", controlplane.CopyDirScript, "sh", templates.KubernetesDir, to),
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeFile, Name: to, New: true, Withheld: phase.WithheldSecret, Text: "a copy of /etc/kubernetes of " + h.Name(),
		}),
	}
}
