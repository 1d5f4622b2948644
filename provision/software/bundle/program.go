package bundle

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
)

// KindProgram is ha-install itself, for the masters' timers. It has no roles, because only those timers install it.
const KindProgram Kind = "program"

// unnamedRelease is what every build without a version calls itself, so it tells no two of them apart.
const unnamedRelease = "development"

// AddProgram adds a release's Linux build for one of the architectures to an assembled bundle.
func (b *Bundle) AddProgram(ctx context.Context, release, arch, file string) error {
	item := Item{Path: "ha-install-linux-" + arch, Kind: KindProgram, Version: release, Mode: 0o755}
	if len(b.Architectures()) > 1 {
		item.Arch = arch
	}
	item, err := FromFile(item, file).measure(ctx)
	if err != nil {
		return err
	}
	openOther := b.open
	b.open = func(wanted Item) (io.ReadCloser, error) {
		if wanted.Path == item.Path {
			return os.Open(file)
		}
		return openOther(wanted)
	}
	b.manifest.Items = append(b.manifest.Items, item)
	return nil
}

// Program is the ha-install in a bundle's file. It keeps no file open.
type Program struct {
	Item
	file string
}

// ProgramIn returns a bundle's build of that release for that architecture. The error says why it has none.
func ProgramIn(file, release, arch string) (Program, error) {
	b, err := Open(file)
	if err != nil {
		return Program{}, err
	}
	defer b.Close()
	m := b.OfArch(arch).manifest
	i := slices.IndexFunc(m.Items, func(item Item) bool { return item.Kind == KindProgram })
	switch {
	case i < 0 || m.Arch != arch:
		return Program{}, fmt.Errorf("the bundle %s has no ha-install for %s", file, arch)
	case m.Items[i].Version != release:
		return Program{}, fmt.Errorf("the bundle %s has the release %s, and this program is %s", file, m.Items[i].Version, release)
	case release == unnamedRelease:
		return Program{}, fmt.Errorf("this program has no version, so the one in the bundle %s may be another", file)
	}
	return Program{m.Items[i], file}, nil
}

// Open returns the program's bytes.
func (p Program) Open() (io.ReadCloser, error) {
	b, err := Open(p.file)
	if err != nil {
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{b.Reader(p.Item), b}, nil
}

// Verify compares the program with its sum.
func (p Program) Verify(ctx context.Context) error {
	b, err := Open(p.file)
	if err != nil {
		return err
	}
	defer b.Close()
	if err := b.verify(ctx, p.Item); err != nil {
		return fmt.Errorf("%s in the bundle %s is damaged: %w", p.Path, p.file, err)
	}
	return nil
}
