package controlplane

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/staticpod"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// Revert allows a Turn to go back to a master's former manifests. It never goes back to another
// image, because a newer program may have changed the data.
type Revert struct {
	// Also lists other files that go back. They go back first, so a file that records the change as
	// done belongs here.
	Also []string
}

// formerFiles is a healthy master's configuration before its turn.
type formerFiles struct {
	files  []host.File
	absent []string
	images map[string]string // by component
}

// rememberFiles returns nil if the turn may not revert, or the master does not run these files now.
func (t *activeTurn) rememberFiles(ctx context.Context) (*formerFiles, error) {
	if t.Reverts == nil || gate.ComponentsRunning(t.s, t.Host).Run(ctx) != nil {
		return nil, nil
	}
	h := t.s.On(t.Host.Name)
	m, err := staticpod.Read(ctx, h, t.Host)
	if err != nil || len(m.Manifests) < len(inventory.StaticPods) || len(m.Differences()) > 0 {
		return nil, err
	}
	former, err := readFormerFiles(ctx, h, t.Reverts.Also)
	if err != nil {
		return nil, err
	}
	for _, component := range inventory.StaticPods {
		manifest := m.Manifests[component]
		former.files = append(former.files, host.File{Path: staticpod.Path(component), Mode: 0o600, Content: manifest.Content})
		former.images[component] = manifest.Image()
	}
	return former, nil
}

func readFormerFiles(ctx context.Context, h host.Reader, paths []string) (*formerFiles, error) {
	seen, err := h.Stat(ctx, paths...)
	if err != nil {
		return nil, err
	}
	former := &formerFiles{images: map[string]string{}}
	for _, path := range paths {
		info, there := seen[path]
		if !there {
			former.absent = append(former.absent, path)
			continue
		}
		content, err := h.ReadFile(ctx, path)
		if err != nil {
			return nil, err
		}
		former.files = append(former.files, host.File{Path: path, Mode: info.Mode.Perm(), Content: content, Secret: true})
	}
	return former, nil
}

// awaitComponents waits for a master that has just been restarted.
func (t *activeTurn) awaitComponents(ctx context.Context) error {
	ctx, cancel := phase.WithStallTimeout(ctx, t.timeout(), 0)
	defer cancel()
	return phase.Wait(ctx, gate.UnlessCrashing(t.s, t.Host, time.Now(), gate.ComponentsHealthy(t.s, t.Host)))
}

// revertUnlessUp fails if the master does not come up. Its error says which settings the master then has.
func (t *activeTurn) revertUnlessUp(ctx context.Context, former *formerFiles) error {
	cause := t.awaitComponents(ctx)
	if cause == nil || ctx.Err() != nil {
		return cause
	}
	return goBack(ctx, t.Host.Name, cause, func() ([]string, error) { return t.revert(ctx, former) })
}

// goBack reverts a node that has not come up, and returns the cause with the outcome.
func goBack(ctx context.Context, name string, cause error, revert func() (paths []string, _ error)) error {
	phase.Tell(ctx, name+": it does not come up with the new settings")
	reverted, err := revert()
	if err != nil {
		return fmt.Errorf("%w\ndid not bring %s back with its former settings: %s\nrun: correct the inventory, then run the same command again", cause, name, err.Error()) // the cause decides the exit code
	}
	return fmt.Errorf("%w\nput the former files back, and %s runs with its former settings again: %s\nrun: correct the inventory, then run the same command again",
		cause, name, strings.Join(reverted, ", "))
}

// revert restarts the master with its former files, and returns the paths of those that had changed.
func (t *activeTurn) revert(ctx context.Context, former *formerFiles) (paths []string, err error) {
	h := t.s.On(t.Host.Name)
	m, err := staticpod.Read(ctx, h, t.Host)
	if err != nil {
		return nil, err
	}
	for _, component := range inventory.StaticPods {
		if manifest, known := m.Manifests[component]; known && manifest.Image() != former.images[component] {
			return nil, fmt.Errorf("%s has another image now, which may have changed the data", component)
		}
	}
	if paths, err = hostfiles.Differing(ctx, h, former.files); err != nil {
		return nil, err
	}
	if len(paths) == 0 {
		return nil, errors.New("this run changed none of its files")
	}
	if len(former.absent) > 0 {
		if err := system.RunAll(ctx, h, append([]string{"rm", "-f"}, former.absent...)); err != nil {
			return nil, err
		}
	}
	files := slices.DeleteFunc(slices.Clone(former.files), func(f host.File) bool { return !slices.Contains(paths, f.Path) })
	if err := swapTurn(t.s, t.Host, files).in(t.s).do(ctx); err != nil {
		return nil, err
	}
	return paths, t.awaitComponents(ctx)
}

// OnWorker makes a change that restarts a worker's kubelet. If that was healthy and now keeps crashing,
// the files of r go back. A nil r only makes the change.
func (r *Revert) OnWorker(ctx context.Context, s *session.Session, ih inventory.Host, change func() error) error {
	h, healthy := s.On(ih.Name), gate.KubeletHealthy(s, ih)
	if r == nil || healthy.Run(ctx) != nil {
		return change()
	}
	await := func() error {
		ctx, cancel := context.WithTimeout(ctx, timing.RestartTimeout)
		defer cancel()
		return phase.Wait(ctx, gate.UnlessCrashing(s, ih, time.Now(), healthy))
	}
	former, err := readFormerFiles(ctx, h, r.Also)
	if err == nil {
		err = change()
	}
	if err == nil {
		err = await()
	}
	if !errors.Is(err, failure.ErrCrash) {
		return err
	}
	return goBack(ctx, ih.Name, err, func() ([]string, error) {
		paths, err := host.UploadAll(ctx, h, former.files)
		if err == nil {
			err = system.RunAll(ctx, h, []string{"systemctl", "restart", "kubelet.service"})
		}
		if err == nil {
			err = await()
		}
		return paths, err
	})
}
