package kubeletflags

import (
	"context"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
)

const registerWithTaints = "register-with-taints"

// FirstTaints is the flag that makes a kubelet register its Node with taints. Its methods do nothing
// if the user has chosen those in another way.
type FirstTaints struct {
	Cluster *inventory.Cluster
	Node    inventory.Host
	Taints  []corev1.Taint
}

// Add sets the flag for the kubelet's next start.
func (f FirstTaints) Add(ctx context.Context, h host.Host) error { return f.edit(ctx, h, f.added) }

// Remove takes the flag out once the kubelet has read it, because the inventory's taints may change.
func (f FirstTaints) Remove(ctx context.Context, h host.Host) error { return f.edit(ctx, h, f.removed) }

func (f FirstTaints) edit(ctx context.Context, h host.Host, change func(file string) string) error {
	if !f.applies() {
		return nil
	}
	text, err := system.ReadOptional(ctx, h, File)
	if err != nil {
		return err
	}
	if changed := change(string(text)); changed != string(text) {
		_, err = h.Upload(ctx, host.File{Path: File, Mode: 0o644, Content: []byte(changed)})
	}
	return err
}

func (f FirstTaints) applies() bool {
	const field = "registerWithTaints" // the flag would override it
	return len(f.Taints) > 0 && flagsOf(f.Node.KubeletArgs)[registerWithTaints] == nil &&
		f.Node.KubeletConfiguration[field] == nil && f.Cluster.Spec.Kubeadm.KubeletConfiguration[field] == nil
}

// ending is the end of the line of flags. Its two spaces tell our flag from an equal one of the user's.
func (f FirstTaints) ending() string {
	var list []string
	for _, taint := range f.Taints {
		list = append(list, taint.ToString())
	}
	return "  --" + registerWithTaints + "=" + strings.Join(list, ",") + `"`
}

func (f FirstTaints) added(file string) string {
	if parse(f.Node, file).have[registerWithTaints] != nil {
		return file
	}
	return assignment.ReplaceAllStringFunc(file, func(line string) string { return strings.TrimSuffix(line, `"`) + f.ending() })
}

func (f FirstTaints) removed(file string) string { return strings.ReplaceAll(file, f.ending(), `"`) }
