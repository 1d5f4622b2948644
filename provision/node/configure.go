package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/hostfiles"
	"github.com/ha-install/ha-install/provision/inputs"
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
			c, err := readConfiguration(ctx, k, ih, except)
			if err != nil {
				return false, err
			}
			pending, err := hostfiles.Pending(ctx, c.host, "configure", c.files)
			if err != nil || len(pending)+len(c.dropped) > 0 || !c.leftovers.empty() {
				return false, err
			}
			units, err := system.ReadUnits(ctx, c.host, "containerd", "kubelet")
			return units[0].Lasts() && !units[1].Disabled, err
		},
		Do: func(ctx context.Context) error {
			c, err := readConfiguration(ctx, k, ih, except)
			if err != nil {
				return err
			}
			return c.install(ctx)
		},
		Explain: func(ctx context.Context) ([]phase.Change, error) { return ExplainConfigure(ctx, k, ih, except...) },
	}
}

// configuration is what a node should have, and what it should not.
type configuration struct {
	host      host.Host
	files     []host.File
	dropped   []string // our files for a proxy or registry that the inventory no longer has
	leftovers leftovers
}

func readConfiguration(ctx context.Context, k *Kit, ih inventory.Host, except []string) (c configuration, err error) {
	if c.host, c.files, err = Files(ctx, k, ih, except...); err != nil {
		return c, err
	}
	if c.dropped, err = hostfiles.OursBut(ctx, c.host, templates.EgressPatterns(), c.files); err != nil {
		return c, err
	}
	c.leftovers, err = findLeftovers(ctx, k, ih, c.host)
	return c, err
}

func (c configuration) install(ctx context.Context) error {
	h := c.host
	changed, err := hostfiles.MarkPending(ctx, h, "configure", c.files, c.dropped...)
	if err != nil {
		return err
	}
	if err := validateContainerd(ctx, h, c.files); err != nil {
		return err
	}
	if err := c.leftovers.clear(ctx, h); err != nil {
		return err
	}
	if err := hostfiles.Put(ctx, h, c.files); err != nil {
		return err
	}
	commands := [][]string{{"systemctl", "daemon-reload"}}
	if len(c.dropped) > 0 {
		commands = slices.Insert(commands, 0, append([]string{"rm", "-f"}, c.dropped...))
	}
	if err := system.RunAll(ctx, h, commands...); err != nil {
		return err
	}
	if err := loadModules(ctx, h); err != nil {
		return err
	}
	if err := loadSysctls(ctx, h); err != nil {
		return err
	}
	if err := reloadLinkSettings(ctx, h, changed); err != nil {
		return err
	}
	commands = [][]string{{"systemctl", "enable", "containerd.service", "kubelet.service"}, {"systemctl", "start", "containerd.service"}}
	if restartsContainerd(changed) {
		commands[1][1] = "restart"
	}
	if slices.Contains(changed, templates.ProxyPath) {
		commands = append(commands, []string{"systemctl", "try-restart", "kubelet.service"})
	}
	return hostfiles.Activate(ctx, h, "configure", commands...)
}

func restartsContainerd(changed []string) bool {
	return slices.Contains(changed, templates.ContainerdConfigPath) || slices.Contains(changed, templates.ProxyPath)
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

// Files returns a node's connection and its rendered files, without the paths in except.
func Files(ctx context.Context, k *Kit, ih inventory.Host, except ...string) (host.Host, []host.File, error) {
	h := k.On(ih.Name)
	if k.Facts[ih.Name].Adopted {
		rendered, err := k.fitToLinks(ctx, ih, h, adoptedFiles(k, ih))
		return h, hostfiles.FromTemplates(rendered), err
	}
	platform, err := k.Platform(ctx, ih.Name)
	if err != nil {
		return nil, nil, err
	}
	egress, err := inputs.EgressFiles(k.Session)
	if err != nil {
		return nil, nil, err
	}
	var bundled []string
	if k.Bundle != nil {
		bundled = k.Bundle.Images(ih.Role)
	}
	rendered, err := templates.HostFiles(k.Cluster, ih, bundled...)
	if err == nil {
		rendered, err = k.fitToLinks(ctx, ih, h, rendered)
	}
	links := linkFiles(k.Cluster.Spec.Network.CNI, k.Facts[ih.Name].traits)
	rendered = slices.DeleteFunc(slices.Concat(rendered, platform.NodeFiles, links, egress), func(f templates.File) bool { return slices.Contains(except, f.Path) })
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
	c, err := readConfiguration(ctx, k, ih, except)
	if err != nil {
		return nil, err
	}
	explained, err := ExplainFiles(ctx, k, c.host, c.files)
	if err != nil {
		return nil, err
	}
	changed, err := hostfiles.Pending(ctx, c.host, "configure", c.files)
	if err != nil {
		return nil, err
	}
	for _, name := range c.dropped {
		explained = append(explained, phase.Change{Kind: phase.ChangeClean, Name: name, Text: "deleted: the inventory no longer has this setting"})
	}
	explained = slices.Concat(c.leftovers.explain(), explained, ExplainPendingReloads(explained, changed))
	if changed = append(changed, c.dropped...); len(changed) > 0 {
		explained = append(explained, phase.Change{Kind: phase.ChangeReload, Name: "systemd, kernel modules, sysctl"})
	}
	explained = append(explained, explainLinkSettings(changed)...)
	if slices.Contains(changed, templates.ProxyPath) && k.Facts[ih.Name].Node {
		explained = append(explained, phase.Change{Kind: phase.ChangeRestart, Name: "kubelet"})
	}
	units, err := system.ReadUnits(ctx, c.host, "containerd", "kubelet")
	if err != nil {
		return nil, err
	}
	explained = append(explained, ExplainDaemon("containerd", phase.ChangeRestart, restartsContainerd(changed), units[0].Active)...)
	return slices.Concat(explained, ExplainEnabling("containerd", units[0]), ExplainEnabling("kubelet", units[1])), nil
}

// ExplainEnabling describes a unit that runs, and that somebody has disabled.
func ExplainEnabling(name string, u system.Unit) []phase.Change {
	if !u.Active || !u.Disabled {
		return nil
	}
	return []phase.Change{{Kind: phase.ChangeRun, Name: name, Text: "is enabled, so that it starts at the next boot"}}
}
