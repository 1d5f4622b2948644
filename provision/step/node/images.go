package node

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/machine/spread"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/software/bundle"
)

// Images imports the container images of the bundle that the host's containerd
// does not have under the same name with the same digest. It pins those of addons.
//
// Large writes block etcd's fdatasync on ext4. Uploads are flushed in pieces for that reason; for
// imports, only vm.dirty_bytes helps much.
func Images(k *Kit, ih inventory.Host) phase.Phase { return ImagesWith(k, ih) }

// ImagesWith is Images for a run that also needs optional images, such as bundle.PurposeEtcdStep.
func ImagesWith(k *Kit, ih inventory.Host, purposes ...string) phase.Phase {
	p := phase.Phase{
		Name: imagesPhase, Host: ih.Name, After: []string{"software", "configure"},
		Foresee: func(ctx context.Context, _ []string) (phase.State, []phase.Change, error) {
			return predictImages(ctx, k, ih, purposes)
		},
	}
	return Sharing(k, phase.With(p, phase.Work[imagesDue]{
		Read: func(ctx context.Context) (imagesDue, error) { return findImagesDue(ctx, k, ih, purposes) },
		Done: imagesDue.none,
		Do: func(ctx context.Context, due imagesDue) error {
			h := k.On(ih.Name)
			if err := importImages(ctx, k, ih, h, due.missing); err != nil {
				return err
			}
			return due.setPins(ctx, h)
		},
		Explain: func(_ context.Context, due imagesDue) ([]phase.Change, error) { return due.explain(), nil },
	}))
}

const imagesPhase = "images"

func importImages(ctx context.Context, k *Kit, ih inventory.Host, h host.Host, missing []bundle.Item) error {
	if len(missing) == 0 {
		return nil
	}
	phase.Expect(ctx, TotalItemSize(missing))
	stored, err := storeImages(ctx, k, ih, h, missing)
	if err != nil {
		return err
	}
	for _, item := range missing {
		began, adopted := time.Now(), k.Facts[ih.Name].Adopted
		if stored {
			stored, err = importStored(ctx, h, item, adopted)
		}
		if !stored {
			err = importImage(ctx, k, h, item, adopted)
		}
		if err != nil {
			return fmt.Errorf("importing %s: %w", strings.Join(item.Images, ", "), err)
		}
		phase.Say(ctx, fmt.Sprintf("imported %s (%s, %s)", strings.Join(item.Images, ", "), units.Bytes(item.Size), time.Since(began).Round(100*time.Millisecond)))
	}
	return nil
}

// storeImages brings a host the archives if it can pass them on, or fetch them from another host.
func storeImages(ctx context.Context, k *Kit, ih inventory.Host, h host.Host, items []bundle.Item) (stored bool, err error) {
	var archives []host.File
	for _, item := range items {
		if !slices.ContainsFunc(archives, func(f host.File) bool { return f.Sum == item.SHA256 }) {
			archives = append(archives, BundleFile(ctx, k, item, spread.Stored(item.SHA256), 0o600))
		}
	}
	s := sharingOf(k)
	stored, err = s.Store(ctx, spread.Member{Host: h, Address: ih.IP().String(), RunsEtcd: RunsEtcd(k, ih)}, archives, s.othersWait(imagesPhase))
	if err != nil && ctx.Err() == nil { // streaming needs less space, and tells a damaged bundle from a sick host
		phase.Say(ctx, "could not keep the archives for other hosts: "+err.Error())
		return false, nil
	}
	return stored, err
}

// importStored imports an archive whose checksum the host has verified. It reports false if the
// archive is gone, as after a lost connection.
func importStored(ctx context.Context, h host.Host, item bundle.Item, adopted bool) (bool, error) {
	argv := append([]string{"sh", "-c", fromFileScript, "from-file", spread.Stored(item.SHA256)}, importCommand(adopted)...)
	_, err := h.Run(ctx, host.Command{Argv: argv, Stdin: strings.NewReader("")}) // with an input, the next run may end it
	if failed, ok := errors.AsType[*host.RunError](err); ok && failed.Code == exitNoFile {
		return false, nil
	}
	return true, err
}

// fromFileScript runs a command with a file as its input.
var fromFileScript = shell.Script(scripts, "node/from_file.sh", nil)

const exitNoFile = 44

func importCommand(adopted bool) []string {
	if adopted {
		return []string{"sh", "-c", importScript}
	}
	return []string{"ctr", "-n", "k8s.io", "images", "import", "--local", "--sync-fs", "-"}
}

// importImage streams an archive into containerd and verifies its checksum on the way.
// --sync-fs, which needs --local, flushes the unpacked files. Without it, a power loss
// within 30 s leaves an image of empty files that no later run would detect. An adopted
// host may have containerd 1, which lacks that flag.
func importImage(ctx context.Context, k *Kit, h host.Host, item bundle.Item, adopted bool) error {
	archive := phase.Count(ctx, k.Bundle.Reader(item))
	defer archive.Close()
	digest := sha256.New()
	_, err := h.Run(ctx, host.Command{Argv: importCommand(adopted), Stdin: io.TeeReader(archive, digest)})
	if err != nil {
		return err
	}
	if _, err := io.Copy(digest, archive); err != nil { // what ctr did not need to read
		return err
	}
	if got := hex.EncodeToString(digest.Sum(nil)); got != item.SHA256 {
		remove := append([]string{"ctr", "-n", "k8s.io", "images", "rm"}, item.Images...)
		return errors.Join(fmt.Errorf("%s in the bundle is damaged: SHA-256 %s, its manifest says %s; see `ha-install bundle verify BUNDLE`", item.Path, got, item.SHA256),
			system.RunAll(ctx, h, remove))
	}
	return nil
}

var importScript = shell.Script(scripts, "node/import.sh", nil)

// MissingImages returns the bundle's images that a host lacks or has with another digest.
func MissingImages(ctx context.Context, k *Kit, ih inventory.Host, purposes ...string) ([]bundle.Item, error) {
	due, err := findImagesDue(ctx, k, ih, purposes)
	return due.missing, err
}

func findImagesDue(ctx context.Context, k *Kit, ih inventory.Host, purposes []string) (due imagesDue, err error) {
	if k.Bundle == nil {
		return due, nil
	}
	out, err := k.On(ih.Name).Query(ctx, "ctr", "-n", "k8s.io", "images", "ls")
	if err != nil {
		return due, err
	}
	wanted, err := wantedImages(ctx, k, ih, purposes)
	if err != nil {
		return due, err
	}
	return compareImages(string(out), wanted), nil
}

// wantedImages returns the bundle's images that a host needs in this run.
func wantedImages(ctx context.Context, k *Kit, ih inventory.Host, purposes []string) ([]bundle.Item, error) {
	etcdStep := slices.Contains(purposes, bundle.PurposeEtcdStep)
	items, err := k.ItemsOf(ctx, ih)
	if err != nil {
		return nil, err
	}
	items = slices.DeleteFunc(items, func(item bundle.Item) bool {
		return item.Kind != bundle.KindImage || item.Purpose == bundle.PurposeEtcdStep && !etcdStep
	})
	software, err := k.SoftwareOf(ctx, ih)
	return append(items, software.AddonImages(k.Cluster.SoftwareRoles(ih)...)...), err
}

func explainImages(items []bundle.Item) []phase.Change {
	var explained []phase.Change
	for _, item := range items {
		explained = append(explained, phase.Change{
			Kind: phase.ChangeImage, Name: strings.Join(item.Images, ", "), New: true,
			Bytes: item.Size,
		})
	}
	return explained
}

// containerdState exists once containerd has run. A stopped containerd may then have
// images that cannot be listed.
const containerdState = "/var/lib/containerd/io.containerd.metadata.v1.bolt/meta.db"

// predictImages predicts the images to import. It is exact if containerd runs or has never run.
func predictImages(ctx context.Context, k *Kit, ih inventory.Host, purposes []string) (phase.State, []phase.Change, error) {
	if k.Bundle == nil {
		return phase.AlreadyDone, nil, nil
	}
	if due, err := findImagesDue(ctx, k, ih, purposes); err == nil {
		if due.none() {
			return phase.AlreadyDone, nil, nil
		}
		return phase.ToChange, due.explain(), nil
	}
	all, err := wantedImages(ctx, k, ih, purposes)
	if err != nil {
		return phase.NotKnown, nil, err
	}
	seen, err := k.On(ih.Name).Stat(ctx, containerdState)
	switch {
	case err != nil:
		return phase.NotKnown, nil, err
	case len(all) == 0:
		return phase.AlreadyDone, nil, nil
	case len(seen) > 0:
		return phase.NotKnown, explainImages(all), nil
	}
	return phase.ToChange, explainImages(all), nil
}
