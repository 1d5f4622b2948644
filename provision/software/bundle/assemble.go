package bundle

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
)

// Assemble returns a bundle without an archive. items are by architecture, and fileOf says
// where each one's bytes are.
func Assemble(kubernetes string, items map[string][]Item, fileOf func(Item) string) (*Bundle, error) {
	all := slices.Sorted(maps.Keys(items))
	m := Manifest{APIVersion: APIVersionWithOrigins, Kind: ManifestKind, KubernetesVersion: kubernetes, Arch: strings.Join(all, ",")}
	for _, arch := range all {
		for _, item := range items[arch] {
			if len(all) > 1 {
				item.Arch, item.Path = arch, path.Join(arch, item.Path)
			}
			m.Items = append(m.Items, item)
		}
	}
	open := func(item Item) (io.ReadCloser, error) { return os.Open(fileOf(item)) }
	return &Bundle{manifest: m, open: open, close: func() error { return nil }}, m.validate()
}

// Save writes an assembled bundle and its SBOM to a file, as Create does.
func (b *Bundle) Save(ctx context.Context, file string) (changed bool, err error) {
	document, err := b.manifest.SBOM()
	if err != nil {
		return false, fmt.Errorf("create bundle: %w", err)
	}
	sources := []Source{{
		Item: Item{Path: SBOMName, Kind: KindSBOM, Version: b.manifest.KubernetesVersion, Mode: 0o644},
		Open: func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(document)), nil },
	}}
	for _, item := range b.manifest.Items {
		sources = append(sources, Source{Item: item, Open: func() (io.ReadCloser, error) { return b.open(item) }})
	}
	return Create(ctx, file, b.manifest, sources)
}

// Narrow hides the items of all architectures but one: arch if the bundle has it, else its first.
func (b *Bundle) Narrow(arch string) { *b = *b.OfArch(arch) }

// OfArch returns a view of the bundle as Narrow leaves it, even if b was narrowed to another architecture.
func (b *Bundle) OfArch(arch string) *Bundle {
	view := *b
	view.whole = cmp.Or(b.whole, new(b.manifest))
	view.manifest = *view.whole
	m := &view.manifest
	if has := m.Architectures(); !slices.Contains(has, arch) {
		arch = has[0]
	}
	m.Arch = arch
	m.Items = slices.DeleteFunc(slices.Clone(m.Items), func(item Item) bool { return item.Arch != "" && item.Arch != arch })
	return &view
}

// Architectures returns all that the bundle serves, even if it was narrowed.
func (b *Bundle) Architectures() []string { return cmp.Or(b.whole, &b.manifest).Architectures() }
