package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/templates"
)

// Configure installs a node's files (kernel settings, containerd, units) and starts
// containerd. It skips the paths in except, and leaves starting the kubelet to kubeadm.
func Configure(k *Kit, ih inventory.Host, except ...string) phase.Phase {
	return configure(k, ih, false, except)
}

// Reconfigure is Configure for a node in service, whose kubelet must run.
func Reconfigure(k *Kit, ih inventory.Host, except ...string) phase.Phase {
	return configure(k, ih, true, except)
}

func configure(k *Kit, ih inventory.Host, inService bool, except []string) phase.Phase {
	h := k.On(ih.Name)
	p := declared.Step("configure", h, func(ctx context.Context) (declared.Set, error) {
		_, files, err := Files(ctx, k, ih, except...)
		if err != nil {
			return declared.Set{}, err
		}
		s := declared.Host{Host: ih, Cluster: k.Cluster}.Node(files, inService)
		s.Validate = func(ctx context.Context, _ []string) error { return makeWay(ctx, k, ih, files) }
		s.Load = func(ctx context.Context, changed []string) error { return loadKernelSettings(ctx, h, changed) }
		s.Stale, err = hostfiles.OursBut(ctx, h, templates.EgressPatterns(), files) // of a dropped proxy or registry
		return s, err
	}, func(ctx context.Context, is declared.State) ([]phase.Change, error) {
		return explainConfigure(ctx, k, ih, is)
	})
	asDeclared := p.Done
	p.Done = func(ctx context.Context) (bool, error) {
		if left, err := findLeftovers(ctx, k, ih, h); err != nil || !left.empty() {
			return false, err
		}
		return asDeclared(ctx)
	}
	return p
}

// makeWay clears what another pod network has left, once containerd has accepted its new configuration.
func makeWay(ctx context.Context, k *Kit, ih inventory.Host, files []host.File) error {
	h := k.On(ih.Name)
	if err := validateContainerd(ctx, h, files); err != nil {
		return err
	}
	left, err := findLeftovers(ctx, k, ih, h)
	if err != nil {
		return err
	}
	return left.clear(ctx, h)
}

func loadKernelSettings(ctx context.Context, h host.Host, changed []string) error {
	if err := loadModules(ctx, h); err != nil {
		return err
	}
	if err := loadSysctls(ctx, h); err != nil {
		return err
	}
	return declared.ReloadLinkSettings(ctx, h, changed)
}

// loadModules loads all listed modules, as a boot does. If somebody else's fails, only ours must work.
func loadModules(ctx context.Context, h host.Host) error {
	err := system.RunAll(ctx, h, []string{"systemctl", "restart", "systemd-modules-load.service"})
	if _, ran := errors.AsType[*host.RunError](err); !ran {
		return err
	}
	if err := system.RunAll(ctx, h, []string{"modprobe", "--all", "overlay", "br_netfilter"}); err != nil {
		return err
	}
	phase.Tell(ctx, h.Name()+": ignored a kernel module that does not load, and is not ours; see there: journalctl -u systemd-modules-load")
	return nil
}

// loadSysctls loads all settings in the order of a boot. If somebody's file has a mistake, only ours must work.
func loadSysctls(ctx context.Context, h host.Host) error {
	err := system.RunAll(ctx, h, []string{"sysctl", "--system"})
	failed, ran := errors.AsType[*host.RunError](err)
	if !ran {
		return err
	}
	if err := system.RunAll(ctx, h, []string{"sysctl", "--load", templates.SysctlPath}); err != nil {
		return err
	}
	phase.Tell(ctx, h.Name()+": ignored mistakes in other sysctl files: "+strings.Join(strings.Fields(failed.Stderr), " "))
	return nil
}

// Declared returns what says all that a host must have.
func (k *Kit) Declared(ctx context.Context, ih inventory.Host) (declared.Host, error) {
	platform, err := k.Platform(ctx, ih.Name)
	return declared.Host{Host: ih, Cluster: k.Cluster, Release: platform.Release, Adopted: k.Facts[ih.Name].Adopted}, err
}

// Files returns a node's connection and its rendered files, without the paths in except.
func Files(ctx context.Context, k *Kit, ih inventory.Host, except ...string) (host.Host, []host.File, error) {
	h, files, err := renderedFiles(ctx, k, ih, except)
	if err != nil {
		return nil, nil, err
	}
	listed, err := k.masterFilesOf(ctx, ih)
	return h, append(files, listed...), err
}

func renderedFiles(ctx context.Context, k *Kit, ih inventory.Host, except []string) (host.Host, []host.File, error) {
	h := k.On(ih.Name)
	if k.Facts[ih.Name].Adopted {
		rendered, err := k.fitToLinks(ctx, ih, h, adoptedFiles(k, ih))
		return h, hostfiles.FromTemplates(rendered), err
	}
	d, err := k.Declared(ctx, ih)
	if err != nil {
		return nil, nil, err
	}
	in := declared.NodeInputs{Links: k.Facts[ih.Name].traits.links}
	if in.Egress, err = inputs.EgressFiles(k.Session); err != nil {
		return nil, nil, err
	}
	if k.Bundle != nil {
		in.Bundled = k.Bundle.Images(ih.Role)
	}
	if in.NoDropIns, err = k.shutsOutDropIns(ctx, ih); err != nil {
		return nil, nil, err
	}
	rendered, err := d.NodeFiles(in)
	if err == nil {
		rendered, err = k.fitToLinks(ctx, ih, h, rendered)
	}
	return h, declared.Set{Files: hostfiles.FromTemplates(rendered)}.Without(except...).Files, err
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
	return Configure(k, ih, except...).Explain(ctx)
}

func explainConfigure(ctx context.Context, k *Kit, ih inventory.Host, is declared.State) ([]phase.Change, error) {
	h := k.On(ih.Name)
	explained, err := ExplainFiles(ctx, k, h, is.Files)
	if err != nil {
		return nil, err
	}
	for _, name := range is.Stale {
		explained = append(explained, phase.Change{Kind: phase.ChangeClean, Name: name, Text: "deleted: the inventory no longer has this setting"})
	}
	left, err := findLeftovers(ctx, k, ih, h)
	explained = slices.Concat(left.explain(), explained, ExplainPendingReloads(explained, is.Pending))
	changed := is.Changed()
	if len(changed) > 0 {
		explained = append(explained, phase.Change{Kind: phase.ChangeReload, Name: "systemd, kernel modules, sysctl"})
	}
	explained = append(explained, declared.ExplainLinkSettings(changed)...)
	if (slices.Contains(changed, templates.ProxyPath) || slices.Contains(changed, templates.KubeletLimitsPath)) && k.Facts[ih.Name].Node {
		explained = append(explained, phase.Change{Kind: phase.ChangeRestart, Name: "kubelet"})
	}
	return append(explained, is.ExplainUnits()...), err
}
