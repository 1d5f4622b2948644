package adopt

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/history"
	"github.com/ha-install/ha-install/provision/run/applied"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
)

// written is what Workflow leaves on a host, in the order of its removal. Without its marker,
// no verb changes a host.
var written = []string{layout.MarkerFile, layout.AdoptedFile, layout.SettingsFile, applied.File, host.ToolDir, copyDir}

// Undo takes an adoption back, unless another verb has changed the cluster since.
func Undo() session.Workflow {
	return session.Workflow{Verb: "adopt --undo", Open: func(_ context.Context, s *session.Session) (session.Job, error) {
		return session.Job{
			Begin: func(ctx context.Context) error { return requireUnchanged(ctx, s) },
			Stages: func() []phase.Stage {
				return []phase.Stage{phase.InParallel(s.Cluster.Nodes(), func(ih inventory.Host) phase.Phase { return release(s, ih) })}
			},
		}, s.RequireAll()
	}}
}

// harmless are the verbs that leave nothing of ha-install in the cluster.
var harmless = []string{"adopt", "drill", "etcd"}

func requireUnchanged(ctx context.Context, s *session.Session) error {
	refusal := &failure.ConflictError{
		Why: "the cluster has parts that ha-install made, and only ha-install would keep up",
		Run: "nothing: kubeadm's own commands still work on it",
	}
	operations, err := history.List(ctx, s)
	if err != nil {
		return err
	}
	for _, op := range operations {
		words := strings.Fields(strings.TrimPrefix(op.Command, "ha-install "))
		if len(words) > 0 && !slices.Contains(harmless, words[0]) && (op.Changed > 0 || op.Result == session.ResultBrokeOff && len(op.Phases) > 0) {
			refusal.What = fmt.Sprintf("cannot undo the adoption: %q has changed the cluster", op.Command)
			return refusal
		}
	}
	return s.Each(ctx, s.Cluster.Nodes(), func(ctx context.Context, ih inventory.Host, h host.Host) error {
		m, err := state.ReadMarker(ctx, h)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		missing, unseen := hostfiles.Missing(ctx, h, []string{layout.AdoptedFile})
		if err = errors.Join(err, unseen); err == nil && (len(missing) > 0 || m.Cluster != s.Cluster.Metadata.Name) {
			return &failure.ConflictError{What: "cannot undo the adoption: this host was not adopted into " + s.Cluster.Metadata.Name, Why: refusal.Why, Run: refusal.Run}
		}
		return err
	})
}

func release(s *session.Session, ih inventory.Host) phase.Phase {
	h := s.On(ih.Name)
	return phase.Over(phase.Phase{Name: "release", Host: ih.Name}, phase.Items[string]{
		Due: func(ctx context.Context) ([]string, error) {
			missing, err := hostfiles.Missing(ctx, h, written)
			return slices.DeleteFunc(slices.Clone(written), func(p string) bool { return slices.Contains(missing, p) }), err
		},
		Do: func(ctx context.Context, paths []string) error {
			return system.RunAll(ctx, h, append([]string{"rm", "-rf"}, paths...))
		},
		Explain: func(path string) phase.Change { return phase.Change{Kind: phase.ChangeClean, Name: path} },
	})
}
