package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/crypto/ssh"
	"golang.org/x/sync/errgroup"
)

// firstLightAddress is the last byte of the first light host's address. hosts.yaml stays below it.
const firstLightAddress = 40

// LightHost is a bare worker that is cheap enough to have hundreds of. It boots the box's systemd
// and sshd, on an overlay in memory. containerd cannot run there.
type LightHost struct {
	Host
	Root string // its root directory on this machine
	PID  string // its init; set once it runs
}

func (l *Lab) lightDir() string { return filepath.Join(l.Dir, "light") }

// StartLight boots n light hosts in place of any earlier ones, and adds them to known_hosts.
func (l *Lab) StartLight(ctx context.Context, n int) ([]LightHost, error) {
	network, err := netip.ParsePrefix(l.Network)
	if err != nil || firstLightAddress+n > 255 {
		return nil, fmt.Errorf("lab: %s has no room for %d light hosts", l.Network, n)
	}
	b, err := l.ensureBox(ctx, os.Stderr, l.Distribution)
	if err != nil {
		return nil, err
	}
	if err := l.prepareLight(ctx); err != nil {
		return nil, fmt.Errorf("lab: prepare light hosts: %w", err)
	}
	login, err := ensureKey(l.Key(), "")
	if err != nil {
		return nil, err
	}
	known, err := os.OpenFile(l.KnownHosts(), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return nil, err
	}
	defer known.Close()
	hosts := make([]LightHost, n)
	boots, ctx := errgroup.WithContext(ctx)
	boots.SetLimit(8)
	for i := range hosts {
		address := network.Addr().As4()
		address[3] = byte(firstLightAddress + i)
		h := &hosts[i]
		h.Host = Host{Name: fmt.Sprintf("light-%03d", i+1), Address: netip.AddrFrom4(address).String(), Role: "worker"}
		h.Root = filepath.Join(l.lightDir(), h.Name, "rootfs")
		boots.Go(func() error {
			if err := l.bootLight(ctx, b, h, login, known); err != nil {
				return fmt.Errorf("lab: boot %s: %w", h.Name, err)
			}
			return nil
		})
	}
	return hosts, boots.Wait()
}

func (l *Lab) prepareLight(ctx context.Context) error {
	if err := errors.Join(l.StopLight(ctx), l.writeFiles(), os.MkdirAll(l.lightDir(), 0o755)); err != nil {
		return err
	}
	// All hosts share these tables of the kernel.
	_, err := Run(ctx, "sysctl", "--quiet", "--write", "fs.inotify.max_user_instances=8192",
		"net.ipv4.neigh.default.gc_thresh2=16384", "net.ipv4.neigh.default.gc_thresh3=32768")
	if err == nil {
		_, err = Run(ctx, "mount", "-t", "tmpfs", "-o", "size=100g,nr_inodes=10m,mode=755", "light", l.lightDir()) // preflight wants free space
	}
	return err
}

func (l *Lab) bootLight(ctx context.Context, b box, h *LightHost, login ssh.PublicKey, known io.Writer) error {
	key, err := l.writeHostFiles(h.Host, login)
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintf(known, "%s,%s %s", h.Address, h.Name, ssh.MarshalAuthorizedKey(key)); err != nil {
		return err
	}
	dir := filepath.Dir(h.Root)
	upper, work := filepath.Join(dir, "upper"), filepath.Join(dir, "work")
	err = errors.Join(os.MkdirAll(h.Root, 0o755), os.Mkdir(upper, 0o755), os.Mkdir(work, 0o755),
		os.WriteFile(filepath.Join(dir, "config"), []byte(l.lightConfig(*h)), 0o644))
	if err != nil {
		return err
	}
	if _, err := Run(ctx, "mount", "-t", "overlay", "-o", "lowerdir="+b.rootfs()+",upperdir="+upper+",workdir="+work, h.Name, h.Root); err != nil {
		return err
	}
	if _, err := Run(ctx, "sh", "-c", lighten, "sh", h.Root, l.Key()+".pub"); err != nil {
		return err
	}
	if _, err := Run(ctx, "lxc-start", "--lxcpath", l.lightDir(), "--name", h.Name, "--daemon"); err != nil {
		return err
	}
	pid, err := Run(ctx, "lxc-info", "--lxcpath", l.lightDir(), "--name", h.Name, "--pid", "--no-humanize")
	if err != nil {
		return err
	}
	h.PID = strings.TrimSpace(string(pid))
	return l.awaitLoginAt(ctx, h.Host, l.BootLimit)
}

// lighten lets root log in without PAM, and removes what systemd runs at every reload. It also lets the filter
// of flannel's tunnel sleep: that starts several programs every two seconds, which fills two cores with 200 hosts.
const lighten = `cd "$1" && install -D "$2" root/.ssh/authorized_keys -m 600 && echo 'UsePAM no' >etc/ssh/sshd_config.d/light.conf &&
	mkdir etc/systemd/system/hainstall-tunnel.service.d &&
	printf '[Service]\nExecStart=\nExecStart=/bin/sleep infinity\n' >etc/systemd/system/hainstall-tunnel.service.d/light.conf &&
	sed -i 's/^\(root\|vagrant\):!/\1:*/' etc/shadow && rm -rf usr/lib/systemd/system-generators usr/lib/systemd/system-environment-generators root/.bashrc`

// lightConfig is what the Vagrantfile gives the other hosts.
func (l *Lab) lightConfig(h LightHost) string {
	init := "/usr/bin/chrt --batch 0 /sbin/init"
	if cgroupV1() {
		init += " systemd.unified_cgroup_hierarchy=0 SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1"
	}
	return strings.Join([]string{
		"lxc.include = " + l.source("box", "lxc-config"),
		"lxc.rootfs.path = dir:" + h.Root,
		"lxc.cgroup.dir = ha-lab-light/" + h.Name, // together they get the processor share of one host
		"lxc.uts.name = " + h.Name,
		"lxc.init.cmd = " + init,
		"lxc.hook.pre-start = " + filepath.Join(l.Dir, "pre-start") + " " + l.hostFiles(h.Host),
		"lxc.net.0.type = veth",
		"lxc.net.0.link = " + l.Bridge,
		"lxc.net.0.name = eth0",
		"lxc.net.0.flags = up",
		"lxc.net.0.ipv4.address = " + h.Address + "/24",
		"lxc.net.0.ipv4.gateway = " + l.Gateway,
	}, "\n") + "\n"
}

// StopLight removes the named light hosts' processes, or all light hosts with their files.
func (l *Lab) StopLight(ctx context.Context, names ...string) error {
	entries, err := os.ReadDir(l.lightDir())
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	all := len(names) == 0
	if all {
		for _, e := range entries {
			names = append(names, e.Name())
		}
	}
	var stops errgroup.Group
	stops.SetLimit(16)
	for _, name := range names {
		stops.Go(func() error { return kill(ctx, name, "--lxcpath", l.lightDir()) })
	}
	if err := errors.Join(err, stops.Wait()); err != nil || !all {
		return err
	}
	if _, notMounted := Run(ctx, "mountpoint", "--quiet", l.lightDir()); notMounted == nil {
		if _, err := Run(ctx, "umount", "--lazy", l.lightDir()); err != nil { // with the overlays below it
			return err
		}
	}
	return os.Remove(l.lightDir())
}
