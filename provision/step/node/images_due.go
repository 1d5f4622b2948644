package node

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/software/bundle"
)

// The kubelet deletes unused images when the disk fills, unless they are pinned. No registry could bring an
// addon's image back. ourPin tells these pins from those of others.
const (
	criPin = "io.cri-containerd.pinned="
	ourPin = "ha-install.io/addon="
	pinned = "pinned"
)

// imagesDue is what a host's containerd lacks.
type imagesDue struct {
	missing    []bundle.Item
	pin, unpin []string // the images of this bundle's addons, and of an earlier one's
}

func (d imagesDue) none() bool { return len(d.missing)+len(d.pin)+len(d.unpin) == 0 }

// compareImages compares the output of ctr images ls with the images that a host needs.
func compareImages(listing string, wanted []bundle.Item) (due imagesDue) {
	digests, labels := map[string]string{}, map[string][]string{}
	for line := range strings.Lines(listing) {
		if f := strings.Fields(line); len(f) > 2 {
			digests[f[0]], labels[f[0]] = f[2], strings.Split(f[len(f)-1], ",")
		}
	}
	for _, item := range wanted {
		addon := item.Kind == bundle.KindAddonImage
		lacks := slices.ContainsFunc(item.Images, func(ref string) bool {
			if addon && digests[ref] == "sha256:"+item.Origin.SHA256 { // the host has pulled it
				return false
			}
			return digests[ref] == "" || item.Digests[ref] != "" && digests[ref] != item.Digests[ref]
		})
		if lacks {
			due.missing = append(due.missing, item)
		}
		if !addon {
			continue
		}
		for _, ref := range item.Images {
			if lacks || !slices.Contains(labels[ref], criPin+pinned) {
				due.pin = append(due.pin, ref)
			}
			delete(labels, ref)
		}
	}
	for _, ref := range slices.Sorted(maps.Keys(labels)) {
		if slices.Contains(labels[ref], ourPin+pinned) {
			due.unpin = append(due.unpin, ref)
		}
	}
	return due
}

// setPins follows the imports. containerd removes a label whose value is empty.
func (d imagesDue) setPins(ctx context.Context, h host.Host) error {
	var commands [][]string
	for i, ref := range slices.Concat(d.pin, d.unpin) {
		value := pinned
		if i >= len(d.pin) {
			value = ""
		}
		commands = append(commands, []string{"ctr", "-n", "k8s.io", "images", "label", ref, criPin + value, ourPin + value})
	}
	return system.RunAll(ctx, h, commands...)
}

func (d imagesDue) explain() []phase.Change {
	changes := explainImages(d.missing)
	for _, ref := range d.pin {
		if !slices.ContainsFunc(d.missing, func(item bundle.Item) bool { return slices.Contains(item.Images, ref) }) {
			changes = append(changes, phase.Change{Kind: phase.ChangeImage, Name: ref, Text: "is pinned, so that the kubelet keeps it"})
		}
	}
	for _, ref := range d.unpin {
		changes = append(changes, phase.Change{Kind: phase.ChangeImage, Name: ref, Text: "is no longer pinned, because the bundle's addons do not have it"})
	}
	return changes
}
