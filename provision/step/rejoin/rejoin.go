// Package rejoin has the steps that let a master join while an operation is unfinished. Those
// operations use them too, and its rules for hosts that have not joined.
package rejoin

import (
	"context"
	"maps"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/keyring"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
)

// CatchUp gives every master the records of unfinished work, which would otherwise go with the last one
// that saw it begin. After an interrupted `rotate-ca --finish`, it also completes that run's first step.
// Otherwise a new master and the others would each reject the kubelets' certificates that the other signs.
func CatchUp(k *node.Kit) (stages []phase.Stage) {
	found, masters := k.Admission(), k.Cluster.ControlPlanes()
	stages = Records(k.Session, found.Records)
	if r := found.Rotation; r != nil && r.Finishing {
		running := slices.DeleteFunc(masters, func(ih inventory.Host) bool { return !k.Facts[ih.Name].Etcd })
		stages = append(stages, phase.InParallel(running, func(ih inventory.Host) phase.Phase {
			p := InstallCAs(k.Session, ih, r.Next)
			p.Name = "new-cas"
			return p
		}))
	}
	return stages
}

// Records gives every master these files, by path. Without any, it returns no stage.
func Records(s *session.Session, contents map[string][]byte) []phase.Stage {
	if len(contents) == 0 {
		return nil
	}
	return []phase.Stage{phase.InSequence(s.Cluster.ControlPlanes(), func(ih inventory.Host) phase.Phase { return records(s, ih, contents) })}
}

func records(s *session.Session, ih inventory.Host, contents map[string][]byte) phase.Phase {
	var files []host.File
	for _, path := range slices.Sorted(maps.Keys(contents)) {
		files = append(files, host.File{Path: path, Mode: 0o600, Content: contents[path], Secret: true})
	}
	return s.FileStep("records", ih, session.Files{
		Due: func(ctx context.Context, h host.Host) ([]host.File, error) { return Differing(ctx, h, files) },
		Explain: func(f host.File) phase.Change {
			return phase.Change{Kind: phase.ChangeFile, Name: f.Path, Text: "the other masters' record of unfinished work", Withheld: phase.WithheldSecret}
		},
	})
}

// Differing returns the files that a host lacks, or has otherwise.
func Differing(ctx context.Context, h host.Reader, files []host.File) ([]host.File, error) {
	paths, err := hostfiles.Differing(ctx, h, files)
	return slices.DeleteFunc(slices.Clone(files), func(f host.File) bool { return !slices.Contains(paths, f.Path) }), err
}

// InstallCAs gives a master the new set. Its API server reloads it, and rejects the old CA's
// clients from then on.
func InstallCAs(s *session.Session, ih inventory.Host, next *pki.CASet) phase.Phase {
	// The service accounts' key may have been replaced since the first run.
	files := slices.DeleteFunc(hostfiles.FromTemplates(next.Files()), func(f host.File) bool {
		return f.Path == keyring.SigningPath || f.Path == keyring.PublicPath
	})
	p := s.FileStep("certificates", ih, session.Files{
		Due: func(ctx context.Context, h host.Host) ([]host.File, error) { return Differing(ctx, h, files) },
		Put: func(ctx context.Context, h host.Host, due []host.File) error {
			return controlplane.SwapFiles(ctx, h, ih, due, controlplane.RestartNothing)
		},
	})
	p.Explain = phase.Explains(phase.Change{Kind: phase.ChangeSecret, Name: "CA set", Text: "the new one; certificates of the old one stop working", Withheld: phase.WithheldSecret})
	return p
}

// OutsideWorkers returns the workers that answer but have no kubelet.conf: they have not joined yet, or a
// reset has reached them. A restore that waited for their kubelets could never finish.
func OutsideWorkers(ctx context.Context, s *session.Session) (names []string) {
	names, _ = s.Where(ctx, s.Connected(s.Cluster.Workers()), func(ctx context.Context, _ inventory.Host, h host.Host) (bool, error) { // a later step reports it
		seen, err := h.Stat(ctx, kubehost.KubeletConf)
		return len(seen) == 0, err
	})
	return names
}

// Record gives every master a record of unfinished work.
func Record[T any](ctx context.Context, s *session.Session, record state.Record[T], value T) error {
	return s.Each(ctx, s.Cluster.ControlPlanes(), func(ctx context.Context, _ inventory.Host, h host.Host) error {
		return record.Write(ctx, h, value)
	})
}

// Forget returns the Do that removes such a record.
func Forget[T any](s *session.Session, record state.Record[T]) func(context.Context) error {
	return func(ctx context.Context) error {
		return s.Each(ctx, s.Cluster.ControlPlanes(), func(ctx context.Context, _ inventory.Host, h host.Host) error {
			return record.Remove(ctx, h)
		})
	}
}
