package node

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/hostpkg"
	"github.com/ha-install/ha-install/provision/machine/spread"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/software/bundle"
)

// InstallSoftware installs system packages and the bundle's binaries on a host. It skips those already
// present with the right version or checksum.
func InstallSoftware(k *Kit, ih inventory.Host) phase.Phase {
	return Sharing(k, phase.Phase{
		Name: "software", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			missing, err := missingSoftware(ctx, k, ih)
			if len(missing.differing) > 0 {
				phase.Tell(ctx, fmt.Sprintf("%s: kept binaries that differ from the bundle's: %s", ih.Name, strings.Join(missing.differing, ", ")))
			}
			return err == nil && missing.Empty(), err
		},
		Do: func(ctx context.Context) error {
			missing, err := missingSoftware(ctx, k, ih)
			if err != nil {
				return err
			}
			if k.Bundle == nil {
				return missing.NotInstalled()
			}
			h, err := SoftwareHost(k, ih, RunsEtcd(k, ih))
			if err != nil {
				return err
			}
			if err := missing.chooseSource(ctx, k, ih); err != nil {
				return err
			}
			if err := installFromRepositories(ctx, k, ih, missing.fromRepositories); err != nil {
				return err
			}
			if len(missing.kubernetes) > 0 {
				if err := UpgradeKubernetes(ctx, k, ih, hostpkg.Install); err != nil {
					return err
				}
			}
			phase.Expect(ctx, TotalItemSize(missing.packages)+TotalItemSize(missing.binaries))
			if err := InstallPackages(ctx, k, ih, missing.packages); err != nil {
				return err
			}
			if err := requireNamed(ctx, k, ih); err != nil {
				return err
			}
			files := make([]host.File, 0, len(missing.binaries))
			for _, item := range missing.binaries {
				files = append(files, BundleFile(ctx, k, item, item.Dest, fs.FileMode(item.Mode)))
			}
			return hostfiles.Put(ctx, h, files)
		},
		Explain: func(ctx context.Context) ([]phase.Change, error) { return explainSoftware(ctx, k, ih) },
	})
}

func missingSoftware(ctx context.Context, k *Kit, ih inventory.Host) (softwareGaps, error) {
	h := k.On(ih.Name)
	if f := k.Facts[ih.Name]; f.Adopted && f.Node {
		if k.Bundle == nil || len(k.Cluster.PackagesOf(ih)) == 0 {
			return softwareGaps{}, nil
		}
		return missingPackages(ctx, k, ih)
	}
	if k.Bundle == nil {
		return missingToolsOf(ctx, h, k.Cluster, ih)
	}
	m, err := missingPackages(ctx, k, ih)
	if err != nil {
		return m, err
	}
	items, err := k.ItemsOf(ctx, ih)
	if err != nil {
		return m, err
	}
	var dests []string
	for _, item := range items {
		if item.Dest != "" {
			dests = append(dests, item.Dest)
		}
	}
	seen, err := h.Stat(ctx, dests...)
	if err != nil {
		return m, err
	}
	for _, item := range items {
		if item.Kind != bundle.KindBinary && item.Kind != bundle.KindCNIPlugin {
			continue
		}
		at, ok := seen[item.Dest]
		switch same := at.Sum == item.SHA256 && at.Mode.Perm() == fs.FileMode(item.Mode); {
		case ok && same:
			sharingOf(k).Found(spread.Member{Host: h, Address: ih.IP().String(), RunsEtcd: RunsEtcd(k, ih)}, item.SHA256, item.Dest)
		case ok && k.Facts[ih.Name].Node && at.Sum != item.SHA256 && at.Size > 0:
			m.differing = append(m.differing, item.Dest)
		default:
			m.binaries = append(m.binaries, item)
		}
	}
	return m, nil
}

// BundleFile returns a bundle item as a file that reports its upload progress.
func BundleFile(ctx context.Context, k *Kit, item bundle.Item, at string, mode fs.FileMode) host.File {
	return host.File{
		Path: at, Mode: mode, Sum: item.SHA256, Size: item.Size,
		Open: func() (io.ReadCloser, error) { return phase.Count(ctx, k.Bundle.Reader(item)), nil },
	}
}

// TotalItemSize returns the size of the items in bytes.
func TotalItemSize(items []bundle.Item) int64 {
	var all int64
	for _, item := range items {
		all += item.Size
	}
	return all
}

func explainSoftware(ctx context.Context, k *Kit, ih inventory.Host) ([]phase.Change, error) {
	missing, err := missingSoftware(ctx, k, ih)
	if err != nil {
		return nil, err
	}
	if k.Bundle == nil {
		return nil, missing.NotInstalled()
	}
	if err := missing.chooseSource(ctx, k, ih); err != nil {
		return nil, err
	}
	var explained []phase.Change
	for _, name := range slices.Concat(missing.fromRepositories, missing.kubernetes) {
		explained = append(explained, phase.Change{Kind: phase.ChangePackage, Name: name, Text: "from the host's repositories", New: true})
	}
	for _, item := range missing.packages {
		explained = append(explained, phase.Change{
			Kind: phase.ChangePackage, Name: item.Package.Name, Text: item.Package.Version,
			New: true, Bytes: item.Size,
		})
	}
	var dests []string
	for _, item := range missing.binaries {
		dests = append(dests, item.Dest)
	}
	seen, err := k.On(ih.Name).Stat(ctx, dests...)
	if err != nil {
		return nil, err
	}
	for _, item := range missing.binaries {
		_, there := seen[item.Dest]
		explained = append(explained, phase.Change{
			Kind: phase.ChangeBinary, Name: item.Dest, Text: item.Version, New: !there,
			Bytes: item.Size,
		})
	}
	return explained, nil
}
