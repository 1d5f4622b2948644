package kubeletflags

import (
	"context"
	"fmt"
	"regexp"

	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// obsolete is a flag that kubeadm wrote up to 1.34. It has no effect, and from 1.35 on the kubelet refuses it.
var obsolete = regexp.MustCompile(`--pod-infra-container-image=[^\s"]* ?`)

// DropObsolete prepares a worker that skips minors. Only kubeadm 1.35 removes that flag by itself.
func DropObsolete(ctx context.Context, h host.Host) error {
	text, err := system.ReadOptional(ctx, h, File)
	if err != nil || !obsolete.Match(text) {
		return err
	}
	if _, err := h.Upload(ctx, host.File{Path: File, Mode: 0o644, Content: obsolete.ReplaceAll(text, nil)}); err != nil {
		return fmt.Errorf("write the kubelet's flags: %w", err)
	}
	return nil
}
