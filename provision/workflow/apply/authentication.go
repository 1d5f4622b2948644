package apply

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	// previousAuthentication holds the old file until the API server has loaded the new one.
	// After an interruption, it tells the next run that the reload is unverified.
	previousAuthentication = layout.StateDir + "/authentication.previous"
	// authenticationReloadTimeout allows for an API server that tries an earlier file's issuer for a
	// minute, and then reads the file at its next poll, a minute later.
	authenticationReloadTimeout = 150 * time.Second
)

// authenticationReload applies spec.authentication to one running API server.
type authenticationReload struct {
	kit  *node.Kit
	node inventory.Host
}

// before makes the reload the first part of p. It is not a phase of its own, because
// saved plans are compared by their phases.
func (r authenticationReload) before(p phase.Phase) phase.Phase {
	rest := p
	p.Done = func(ctx context.Context) (bool, error) {
		if done, err := r.done(ctx); err != nil || !done {
			return false, err
		}
		return rest.Done(ctx)
	}
	p.Do = func(ctx context.Context) error {
		if err := r.do(ctx); err != nil {
			return err
		}
		if done, err := rest.Done(ctx); err != nil || done {
			return err
		}
		return rest.Do(ctx)
	}
	p.Undo = r.undo
	p.Explain = func(ctx context.Context) ([]phase.Change, error) {
		own, err := r.explain(ctx)
		if err != nil {
			return nil, err
		}
		others, err := rest.Explain(ctx)
		return append(own, others...), err
	}
	return p
}

func (r authenticationReload) file() (host.Host, host.File, error) {
	f, err := templates.AuthenticationFile(r.kit.Cluster)
	return r.kit.On(r.node.Name), host.File{Path: f.Path, Mode: f.Mode, Content: f.Content}, err
}

func (r authenticationReload) done(ctx context.Context) (bool, error) {
	h, f, err := r.file()
	if err != nil {
		return false, err
	}
	seen, err := h.Stat(ctx, f.Path, previousAuthentication)
	_, unproven := seen[previousAuthentication]
	return !unproven && seen[f.Path].Sum == hostfiles.Sum(f) && seen[f.Path].Mode.Perm() == f.Mode, err
}

func (r authenticationReload) explain(ctx context.Context) ([]phase.Change, error) {
	if done, err := r.done(ctx); err != nil || done {
		return nil, err
	}
	h, f, err := r.file()
	if err != nil {
		return nil, err
	}
	changes, err := node.ExplainFiles(ctx, r.kit, h, []host.File{f})
	return append(changes, phase.Change{
		Kind: phase.ChangeReload,
		Name: "kube-apiserver",
		Text: "its authentication file, without a restart",
	}), err
}

func (r authenticationReload) do(ctx context.Context) error {
	if done, err := r.done(ctx); err != nil || done {
		return err
	}
	h, f, err := r.file()
	if err != nil {
		return err
	}
	if err := backUpAuthentication(ctx, h); err != nil {
		return err
	}
	if _, err := h.Upload(ctx, f); err != nil {
		return err
	}
	if err := r.awaitReload(ctx, h, f); err != nil {
		return err
	}
	return system.RunAll(ctx, h, []string{"rm", "-f", previousAuthentication})
}

// backUpAuthentication copies the current file, unless an interrupted run has left an older copy.
func backUpAuthentication(ctx context.Context, h host.Host) error {
	if seen, err := h.Stat(ctx, previousAuthentication); err != nil || len(seen) > 0 {
		return err
	}
	_, err := copyIfExists(ctx, h, templates.AuthenticationPath, previousAuthentication)
	return err
}

// undo restores the old file. At its next start the API server would load the new one
// even though its issuer does not answer.
func (r authenticationReload) undo(ctx context.Context) error {
	h := r.kit.On(r.node.Name)
	if copied, err := copyIfExists(ctx, h, previousAuthentication, templates.AuthenticationPath); err != nil || !copied {
		return err
	}
	phase.Tell(ctx, r.node.Name+": restored the previous authentication file")
	return system.RunAll(ctx, h, []string{"rm", "-f", previousAuthentication})
}

func copyIfExists(ctx context.Context, h host.Host, from, to string) (bool, error) {
	content, err := system.ReadOptional(ctx, h, from)
	if content == nil {
		return false, err
	}
	_, err = h.Upload(ctx, host.File{Path: to, Mode: 0o600, Content: content})
	return err == nil, err
}

// awaitReload waits until the API server uses f. If it cannot verify that, it tells the user.
func (r authenticationReload) awaitReload(ctx context.Context, h host.Reader, f host.File) error {
	name := r.node.Name
	manifest, err := system.ReadOptional(ctx, h, layout.APIServerManifest)
	if manifest == nil {
		return err
	}
	if !bytes.Contains(manifest, []byte("--authentication-config="+f.Path)) {
		phase.Tell(ctx, name+": the API server does not read "+f.Path+" with its present flags")
		return nil
	}
	// A stopped API server may need the rest of the phase to start. The gate waits for it.
	brief, stop := timing.WithTimeout(ctx, 15*time.Second, timing.SurveyTrips)
	defer stop()
	if phase.Wait(brief, gate.APIReady(r.kit.Session, r.node)) != nil {
		phase.Tell(ctx, name+": the API server is not ready; it reads the new authentication file when it starts")
		return ctx.Err()
	}
	waiting, cancel := context.WithTimeout(ctx, authenticationReloadTimeout)
	defer cancel()
	err = phase.Wait(waiting, r.loaded(f))
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("%w. Check each issuer's url and certificateAuthority. The API server logs the cause: kubectl -n kube-system logs kube-apiserver-%s | grep 'authentication config'",
			err, name)
	}
	return err
}

func (r authenticationReload) loaded(f host.File) phase.Check {
	return phase.Check{Name: "the API server of " + r.node.Name + " to load its authentication file", Every: 2 * time.Second, Run: r.kit.WithAPIOf(r.node, func(ctx context.Context, client *kube.Client) error {
		switch loaded, err := client.AuthenticationSum(ctx); {
		case err != nil:
			return err
		case loaded == "":
			phase.Tell(ctx, r.node.Name+": the API server does not report which authentication file it uses; try a login in a minute")
		case loaded != hostfiles.Sum(f):
			return errors.New("it keeps the previous one until every issuer has answered")
		}
		return nil
	})}
}
