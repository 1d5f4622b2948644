// Package comeback finds out whether an API server that serves now would get ready again after a restart.
// It needs to read every stored object for that, although it goes on serving when one becomes unreadable.
package comeback

import (
	"cmp"
	"context"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/agreement"
	"github.com/ha-install/ha-install/provision/kube/reach"
	"github.com/ha-install/ha-install/provision/machine/staticpod"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
)

// Check refuses if the API server of this master could not read one of the collections at its next start.
func Check(s *session.Session, ih inventory.Host, collections ...string) phase.Check {
	return phase.Check{Name: "the API server of " + ih.Name + " to be able to start again", Run: func(ctx context.Context) error {
		return refusal(ctx, s, ih, collections...)
	}}
}

// CheckAll is for a rehearsal. It covers all masters, all that an API server lists at its start, and the shared files.
func CheckAll(s *session.Session) phase.Check {
	return phase.Check{Name: "the API servers to be able to start again", Run: func(ctx context.Context) error {
		masters := s.Connected(s.Cluster.ControlPlanes())
		errs := parallel.Map(masters, func(ih inventory.Host) error {
			if ih.Name == masters[0].Name {
				return refusal(ctx, s, ih, reach.NeededAtStart...)
			}
			return refusal(ctx, s, ih, reach.Secrets)
		})
		if err := cmp.Or(errs...); err != nil {
			return err
		}
		if odd := agreement.Refusal(ctx, s); odd != nil {
			return odd
		}
		return nil
	}}
}

// refusal blocks no repair. An API server that is not ready has nothing to lose, and a rotation of the key for
// Secrets brings the missing key with its restart.
func refusal(ctx context.Context, s *session.Session, ih inventory.Host, collections ...string) error {
	if s.Admission().Has(gatekeeper.SecretsKey) {
		return nil
	}
	client, err := s.API(ctx, ih)
	if err == nil {
		err = client.ReadyzCached(ctx)
	}
	if err != nil {
		return ctx.Err()
	}
	pods, err := staticpod.Read(ctx, s.On(ih.Name), ih)
	if err != nil {
		return err
	}
	keys := KeysOf(pods)
	if keys.Changed {
		locked, err := keys.FindLocked(ctx, s, ih.Name)
		if len(locked.Keys) > 0 {
			return wouldNotStart(ih, "no key in "+keys.File+" decrypts "+locked.Keys[0])
		}
		if err != nil {
			return failure.OnHost(ih.Name, err)
		}
	}
	unreadable, err := reach.Storage(ctx, client, collections...)
	for _, u := range unreadable {
		if u.Stuck && u.Resource == "secrets" && keys.File != "" {
			locked, _ := keys.FindLocked(ctx, s, ih.Name) // without a name, the refusal stands
			u.Key = strings.Join(locked.Keys, ", ")
		}
		if u.Resource != "secrets" || !keys.Changed { // otherwise the restart is the cure
			return wouldNotStart(ih, "it cannot read "+cmp.Or(u.Key, "the stored "+u.Resource))
		}
	}
	return err
}

func wouldNotStart(ih inventory.Host, why string) error {
	return &failure.ConflictError{
		What: "the API server of " + ih.Name + " would not get ready again after a restart", Why: why,
		Run: "ha-install status INVENTORY, which says how to repair it; then the same command again",
	}
}
