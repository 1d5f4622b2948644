package autobackup

import (
	"context"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/hostfiles"
	"github.com/ha-install/ha-install/provision/internal/declared"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates"
)

// timer is a job that the masters do by themselves, with a copy of this program.
type timer struct {
	phase   string
	units   []string
	check   selfCheck
	program programFinder
	// declare returns all but the program.
	declare func(ctx context.Context, d declared.Host, labelled bool) (declared.Set, error)
	// annotate adapts the plan's entries.
	annotate func(context.Context, []phase.Change) ([]phase.Change, error)
}

// install uploads the files, and starts the units once the program has passed its check.
func (t timer) install(k *node.Kit, ih inventory.Host) phase.Phase {
	p := declared.Step(t.phase, k.On(ih.Name), func(ctx context.Context) (declared.Set, error) { return t.set(ctx, k, ih) },
		func(ctx context.Context, is declared.State) ([]phase.Change, error) { return t.explain(ctx, k, ih, is) })
	p.Do = func(ctx context.Context) error {
		s, err := t.set(ctx, k, ih)
		if err != nil {
			return err
		}
		h, err := node.SoftwareHost(k, ih, true)
		if err != nil {
			return err
		}
		return s.Make(ctx, h)
	}
	for _, unit := range t.units {
		p.Gate = append(p.Gate, gate.UnitActive(k.Session, ih, unit))
	}
	return node.Sharing(k, p)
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
	s.Validate = func(ctx context.Context, changed []string) error {
		if slices.Contains(changed, binary.Path) {
			phase.Expect(ctx, binary.Size)
		}
		return nil
	}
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
		changes = append(changes, phase.Change{Kind: phase.ChangeBinary, Name: binary.Path, Text: "this program", Bytes: binary.Size})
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
