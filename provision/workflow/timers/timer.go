package timers

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
)

// timer is a job that the masters do by themselves, with a copy of this program.
type timer struct {
	node.Timer
	units   []string // those that the inventory wants to run
	check   selfCheck
	program programFinder
	// declare returns all but the program.
	declare func(ctx context.Context, d declared.Host, labelled bool) (declared.Set, error)
	// annotate adapts the plan's entries.
	annotate func(context.Context, []phase.Change) ([]phase.Change, error)
}

// removal returns the step that takes a timer off a master. text is its entry in a plan.
func removal(t node.Timer, name, text string) func(*node.Kit, inventory.Host) phase.Phase {
	return func(k *node.Kit, ih inventory.Host) phase.Phase {
		h := k.On(ih.Name)
		return phase.Phase{
			Name: name, Host: ih.Name,
			Done: func(ctx context.Context) (bool, error) {
				there, err := t.IsOn(ctx, h)
				return !there, err
			},
			Do:      func(ctx context.Context) error { return t.Remove(ctx, h) },
			Explain: phase.Explains(phase.Change{Kind: phase.ChangeClean, Name: t.Unit, Text: text}),
		}
	}
}

// mastersWith returns the masters on which the survey has found a timer.
func mastersWith(k *node.Kit, t node.Timer) []inventory.Host {
	return slices.DeleteFunc(k.Cluster.ControlPlanes(), func(ih inventory.Host) bool { return !k.Facts[ih.Name].Has(t) })
}

// install uploads the files, and starts the units once the program has passed its check.
func (t timer) install(k *node.Kit, ih inventory.Host) phase.Phase {
	p := declared.Step(t.Name, k.On(ih.Name), func(ctx context.Context) (declared.Set, error) { return t.set(ctx, k, ih) },
		func(ctx context.Context, is declared.State) ([]phase.Change, error) { return t.explain(ctx, k, ih, is) })
	p.Do = func(ctx context.Context) error {
		s, err := t.set(ctx, k, ih)
		if err != nil {
			return err
		}
		h, err := hostFor(ctx, k, ih, s.Files[:1], true)
		if err != nil {
			return err
		}
		return s.Make(ctx, h)
	}
	p.Gate = []phase.Check{t.unitsActive(k.On(ih.Name))}
	return node.Sharing(k, p)
}

// unitsActive asks for all units at once, as the host's look does, so that an idle run needs no command for it.
func (t timer) unitsActive(h host.Host) phase.Check {
	return phase.Check{Name: strings.Join(t.units, ", ") + " on " + h.Name(), Run: func(ctx context.Context) error {
		units, err := system.ReadUnits(ctx, h, t.units...)
		if down := slices.IndexFunc(units, func(u system.Unit) bool { return !u.Active }); err == nil && down >= 0 {
			return fmt.Errorf("%s: %s is not active", h.Name(), t.units[down])
		}
		return err
	}}
}

// sendProgram does the slow part of install ahead of it. The set's record shows reset that the program is there.
func (t timer) sendProgram(k *node.Kit, ih inventory.Host) phase.Phase {
	return node.Sharing(k, phase.Over(phase.Phase{Name: node.ProgramPhase, Host: ih.Name}, phase.Items[host.File]{
		Due: func(ctx context.Context) ([]host.File, error) {
			binary, err := t.program(ctx, k.Session, ih)
			if err != nil {
				return nil, err
			}
			if differs, err := hostfiles.Differing(ctx, k.On(ih.Name), []host.File{binary}); err != nil || len(differs) == 0 {
				return nil, err
			}
			return []host.File{binary}, nil
		},
		Do: func(ctx context.Context, due []host.File) error {
			h, err := hostFor(ctx, k, ih, due, false)
			if err != nil {
				return err
			}
			if _, err := hostfiles.MarkPending(ctx, h, t.Name, due); err != nil {
				return err
			}
			_, err = host.UploadAll(ctx, h, due)
			return err
		},
		Explain: explainProgram,
	}))
}

// hostFor returns the connection for an upload that includes the program. Only a master that lacks it asks the others for it.
func hostFor(ctx context.Context, k *node.Kit, ih inventory.Host, program []host.File, runsEtcd bool) (host.Host, error) {
	differs, err := hostfiles.Differing(ctx, k.On(ih.Name), program)
	if err != nil {
		return nil, err
	}
	if len(differs) == 0 {
		return k.Host(ih.Name)
	}
	phase.Expect(ctx, program[0].Size)
	return node.SoftwareHost(k, ih, runsEtcd)
}

func explainProgram(binary host.File) phase.Change {
	return phase.Change{Kind: phase.ChangeBinary, Name: binary.Path, Text: "this program", Bytes: binary.Size}
}

// set has the program as its first file.
func (t timer) set(ctx context.Context, k *node.Kit, ih inventory.Host) (declared.Set, error) {
	binary, err := t.program(ctx, k.Session, ih)
	if err != nil {
		return declared.Set{}, err
	}
	d, err := k.Declared(ctx, ih)
	if err != nil {
		return declared.Set{}, err
	}
	labelled := d.Release.SELinux || k.Facts[ih.Name].HasSELinux()
	s, err := t.declare(ctx, d, labelled)
	s.Files = slices.Insert(s.Files, 0, binary)
	s.Load = func(ctx context.Context, _ []string) error { return t.check.run(ctx, k.On(ih.Name), labelled) }
	return s, err
}

func (t timer) explain(ctx context.Context, k *node.Kit, ih inventory.Host, is declared.State) (changes []phase.Change, _ error) {
	h, binary := k.On(ih.Name), is.Files[0]
	differs, err := hostfiles.Differing(ctx, h, is.Files[:1])
	if err != nil {
		return nil, err
	}
	if len(differs) > 0 {
		changes = append(changes, explainProgram(binary))
	}
	files, err := node.ExplainFiles(ctx, k, h, is.Files[1:])
	if err != nil {
		return nil, err
	}
	for _, path := range is.Stale {
		why := "removed: its place is no more among the copies"
		if strings.HasPrefix(path, templates.LogUnit) {
			why = "removed: the log of changes is off; its files stay in " + templates.BackupDir
		}
		files = append(files, phase.Change{Kind: phase.ChangeClean, Name: path, Text: why})
	}
	return t.annotate(ctx, slices.Concat(changes, files, is.ExplainUnits()))
}
