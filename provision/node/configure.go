package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/hostfiles"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/system"
	"github.com/ha-install/ha-install/templates"
)

// Configure installs a node's files (kernel settings, containerd, units) and starts
// containerd. It skips the paths in except, and leaves starting the kubelet to kubeadm.
func Configure(k *Kit, ih inventory.Host, except ...string) phase.Phase {
	return phase.Phase{
		Name: "configure", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			h, files, err := Files(k, ih, except...)
			if err != nil {
				return false, err
			}
			pending, err := hostfiles.Pending(ctx, h, "configure", files)
			if err != nil || len(pending) > 0 {
				return false, err
			}
			return system.UnitActive(ctx, h, "containerd")
		},
		Do: func(ctx context.Context) error {
			h, files, err := Files(k, ih, except...)
			if err != nil {
				return err
			}
			changed, err := hostfiles.MarkPending(ctx, h, "configure", files)
			if err != nil {
				return err
			}
			if err := validateContainerd(ctx, h, files); err != nil {
				return err
			}
			if err := hostfiles.Put(ctx, h, files); err != nil {
				return err
			}
			verb := "start"
			if slices.Contains(changed, templates.ContainerdConfigPath) {
				verb = "restart"
			}
			return hostfiles.Activate(ctx, h, "configure",
				[]string{"systemctl", "daemon-reload"},
				[]string{"systemctl", "restart", "systemd-modules-load.service"},
				[]string{"sysctl", "--system"},
				[]string{"systemctl", "enable", "containerd.service", "kubelet.service"},
				[]string{"systemctl", verb, "containerd.service"})
		},
		Explain: func(ctx context.Context) ([]phase.Change, error) { return ExplainConfigure(ctx, k, ih, except...) },
	}
}

// Files returns a node's connection and its rendered files, without the paths in except.
func Files(k *Kit, ih inventory.Host, except ...string) (host.Host, []host.File, error) {
	h, err := k.Host(ih.Name)
	if err != nil {
		return nil, nil, err
	}
	var bundled []string
	if k.Bundle != nil {
		bundled = k.Bundle.Images(ih.Role)
	}
	rendered, err := templates.HostFiles(k.Cluster, ih, bundled...)
	rendered = slices.DeleteFunc(rendered, func(f templates.File) bool { return slices.Contains(except, f.Path) })
	return h, hostfiles.FromTemplates(rendered), err
}

// validateContainerd has containerd parse its new configuration before it is installed.
func validateContainerd(ctx context.Context, h host.Host, files []host.File) error {
	for _, f := range files {
		if f.Path != templates.ContainerdConfigPath {
			continue
		}
		f.Path += ".candidate"
		if _, err := h.Upload(ctx, f); err != nil {
			return err
		}
		if _, err := h.Run(ctx, host.Command{Argv: []string{"containerd", "--config", f.Path, "config", "dump"}}); err != nil {
			return fmt.Errorf("containerd refuses its new configuration; kept the current one: %w", err)
		}
		return system.RunAll(ctx, h, []string{"rm", "-f", f.Path})
	}
	return nil
}

// ExplainConfigure returns the plan entries of Configure.
func ExplainConfigure(ctx context.Context, k *Kit, ih inventory.Host, except ...string) ([]phase.Change, error) {
	h, files, err := Files(k, ih, except...)
	if err != nil {
		return nil, err
	}
	explained, err := ExplainFiles(ctx, k, h, files)
	if err != nil {
		return nil, err
	}
	changed, err := hostfiles.Pending(ctx, h, "configure", files)
	if err != nil {
		return nil, err
	}
	explained = append(explained, ExplainPendingReloads(explained, changed)...)
	if len(changed) > 0 {
		explained = append(explained, phase.Change{Kind: phase.ChangeReload, Name: "systemd, kernel modules, sysctl"})
	}
	up, err := system.UnitActive(ctx, h, "containerd")
	if err != nil {
		return nil, err
	}
	return append(explained, ExplainDaemon("containerd", phase.ChangeRestart, slices.Contains(changed, templates.ContainerdConfigPath), up)...), nil
}
