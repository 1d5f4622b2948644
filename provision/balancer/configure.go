package balancer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/hostfiles"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/system"
	"github.com/ha-install/ha-install/templates"
)

// Configure configures HAProxy and keepalived on one balancer. Balancers are configured one
// at a time, so that another can hold the VIP.
func Configure(k *node.Kit, ih inventory.Host) phase.Phase {
	p := configureWithPeers(k, "balancer", ih, node.RetiringBalancers(k.Cluster, k.Facts))
	configure := p.Do
	p.Do = func(ctx context.Context) error {
		if err := warnDroppedPeers(ctx, k.Session, ih, k.MovedFrom); err != nil {
			return err
		}
		return configure(ctx)
	}
	return p
}

// warnDroppedPeers warns about keepalived peers that are no longer in the inventory. They stop
// receiving VRRP advertisements, so any that still run take the VIP too.
func warnDroppedPeers(ctx context.Context, s *session.Session, ih inventory.Host, movedFrom []string) error {
	before, err := s.On(ih.Name).ReadFile(ctx, templates.KeepalivedPath)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, address := range templates.KeepalivedPeers(before) {
		known := slices.ContainsFunc(s.Cluster.Spec.Hosts, func(o inventory.Host) bool { return o.IP().String() == address })
		if !known && !slices.Contains(movedFrom, address) && !net.ParseIP(address).IsLoopback() {
			phase.Tell(ctx, fmt.Sprintf("%s was a balancer and is no longer in the inventory: while its keepalived runs, it also holds %s\n  power it off or, if both daemons serve nothing else, run there as root: systemctl disable --now keepalived haproxy",
				address, s.Cluster.Spec.LoadBalancer.VIP))
		}
	}
	return nil
}

// configureWithPeers configures a balancer with guests as additional keepalived peers.
func configureWithPeers(k *node.Kit, name string, ih inventory.Host, guests []inventory.Host) phase.Phase {
	p := install(k, name, ih, func(ctx context.Context) (host.Host, []host.File, error) { return balancerFiles(ctx, k, ih, guests) })
	p.ForAll = true // phases on any host may query this balancer
	p.Gate = append(p.Gate, gate.UnitActive(k.Session, ih, "keepalived"))
	return p
}

// wantedFiles returns a balancer's connection, and the files that it should have.
type wantedFiles func(context.Context) (host.Host, []host.File, error)

// install gives a balancer its files, and runs the daemons that they configure.
func install(k *node.Kit, name string, ih inventory.Host, wanted wantedFiles) phase.Phase {
	return phase.Phase{
		Name: name, Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			h, files, err := wanted(ctx)
			if err != nil {
				return false, err
			}
			pending, err := hostfiles.Pending(ctx, h, "balancer", files)
			if err != nil || len(pending) > 0 {
				return false, err
			}
			units, err := readUnits(ctx, h, files)
			return !slices.ContainsFunc(units, func(u system.Unit) bool { return !u.Lasts() }), err
		},
		Do: func(ctx context.Context) error {
			h, files, err := wanted(ctx)
			if err != nil {
				return err
			}
			return InstallFiles(ctx, h, files)
		},
		Explain: func(ctx context.Context) ([]phase.Change, error) { return explainBalancer(ctx, k, wanted) },
		Gate:    []phase.Check{gate.UnitActive(k.Session, ih, "haproxy")},
	}
}

// unitsFor returns the daemons that files configure. A local balancer has only HAProxy.
func unitsFor(files []host.File) []struct{ Name, Dir string } {
	if hasKeepalived(files) {
		return gate.BalancerUnits
	}
	return gate.BalancerUnits[:1]
}

// readUnits returns the states in the order of unitsFor.
func readUnits(ctx context.Context, h host.Reader, files []host.File) ([]system.Unit, error) {
	var names []string
	for _, unit := range unitsFor(files) {
		names = append(names, unit.Name)
	}
	return system.ReadUnits(ctx, h, names...)
}

func hasKeepalived(files []host.File) bool {
	return slices.ContainsFunc(files, func(f host.File) bool { return f.Path == templates.KeepalivedPath })
}

// balancerFiles renders the files of a balancer with the interface that holds
// its internal address, unless the inventory names one.
func balancerFiles(ctx context.Context, k *node.Kit, ih inventory.Host, guests []inventory.Host) (host.Host, []host.File, error) {
	h, b, err := Settings(ctx, k, ih, guests)
	if err != nil {
		return nil, nil, err
	}
	platform, err := k.Platform(ctx, ih.Name)
	if err != nil {
		return nil, nil, err
	}
	rendered, err := templates.BalancerFiles(k.Cluster, ih, b)
	return h, hostfiles.FromTemplates(append(rendered, platform.BalancerFiles...)), err
}

// Settings returns a balancer's connection and the values that its files are rendered from.
func Settings(ctx context.Context, k *node.Kit, ih inventory.Host, guests []inventory.Host) (host.Host, templates.Balancer, error) {
	b := templates.Balancer{Interface: k.Cluster.BalancingOn(ih).Spec.LoadBalancer.Interface, Guests: guests}
	h, err := k.Host(ih.Name)
	if err == nil {
		b.CAPEM, err = (&clusterCA{k: k}).read(ctx)
	}
	if err == nil { // adverts go between the internal addresses, whichever link has the VIP
		b.Link, err = system.InterfaceOf(ctx, h, ih.IP().String())
	}
	b.Interface = cmp.Or(b.Interface, b.Link)
	return h, b, err
}

// InstallFiles validates the HAProxy and keepalived configurations, installs them,
// and reloads without dropping connections.
func InstallFiles(ctx context.Context, h host.Host, files []host.File) error {
	if err := backUpBalancerFiles(ctx, h, files); err != nil {
		return err
	}
	changed, err := hostfiles.MarkPending(ctx, h, "balancer", files)
	if err != nil {
		return err
	}
	if err := validateHAProxy(ctx, h, files); err != nil {
		return err
	}
	if err := validateKeepalived(ctx, h, files); err != nil {
		return err
	}
	if _, err := host.UploadAll(ctx, h, files); err != nil {
		return err
	}
	enable := []string{"systemctl", "enable"}
	for _, unit := range unitsFor(files) {
		enable = append(enable, unit.Name+".service")
	}
	commands := [][]string{{"systemctl", "daemon-reload"}, enable}
	for _, unit := range unitsFor(files) {
		verb := "start"
		if anyUnder(changed, unit.Dir) {
			verb = "reload-or-restart"
		}
		if unit.Name == "haproxy" && verb != "start" {
			commands = append(commands, APIServerBackend.SuperviseCommand())
		}
		commands = append(commands, []string{"systemctl", verb, unit.Name + ".service"})
	}
	return hostfiles.Activate(ctx, h, "balancer", commands...)
}

// backUpBalancerFiles rejects a balancer that also serves something else, and backs up the files
// about to be replaced. Package defaults are not backed up.
func backUpBalancerFiles(ctx context.Context, h host.Host, files []host.File) error {
	b, err := readUnsharedBalancer(ctx, h, !hasKeepalived(files))
	if err != nil {
		return err
	}
	for _, c := range []hostfiles.Config{b.HAProxy, b.Keepalived} {
		if c.Owner == hostfiles.Package {
			files = slices.DeleteFunc(slices.Clone(files), func(f host.File) bool { return f.Path == c.Path })
		}
	}
	return hostfiles.KeepReplaced(ctx, h, files)
}

// validateKeepalived validates the new configuration with keepalived --config-test,
// which fails until the track script exists.
func validateKeepalived(ctx context.Context, h host.Host, files []host.File) error {
	for _, f := range files {
		if f.Path == templates.KeepalivedCheckPath { // the test needs the check script in place
			if _, err := h.Upload(ctx, f); err != nil {
				return err
			}
		}
	}
	for _, f := range files {
		if f.Path != templates.KeepalivedPath {
			continue
		}
		f.Path += ".candidate"
		if _, err := h.Upload(ctx, f); err != nil {
			return err
		}
		_, err := h.Run(ctx, host.Command{Argv: []string{"keepalived", "--config-test", "--use-file", f.Path}})
		if removal := system.RunAll(ctx, h, []string{"rm", "-f", f.Path}); err == nil {
			err = removal
		}
		if err != nil {
			return fmt.Errorf("keepalived refuses its new configuration; kept the current one: %w", err)
		}
	}
	return nil
}

// validateHAProxy uploads the CA and a candidate configuration, and validates them with haproxy -c.
func validateHAProxy(ctx context.Context, h host.Host, files []host.File) error {
	candidate := templates.HAProxyConfigPath + ".candidate"
	for _, f := range files {
		switch f.Path {
		case templates.HAProxyCAPath:
			if _, err := h.Upload(ctx, f); err != nil {
				return err
			}
		case templates.HAProxyConfigPath:
			f.Path = candidate
			if _, err := h.Upload(ctx, f); err != nil {
				return err
			}
		}
	}
	_, err := h.Run(ctx, host.Command{Argv: []string{"haproxy", "-c", "-f", candidate}})
	if removal := system.RunAll(ctx, h, []string{"rm", "-f", candidate}); err == nil {
		err = removal
	}
	if err != nil {
		return fmt.Errorf("HAProxy refuses its new configuration; kept the current one: %w", err)
	}
	return nil
}

func explainBalancer(ctx context.Context, k *node.Kit, wanted wantedFiles) ([]phase.Change, error) {
	h, files, err := wanted(ctx)
	if err != nil {
		return nil, err
	}
	explained, err := node.ExplainFiles(ctx, k, h, files)
	if err != nil {
		return nil, err
	}
	changed, err := hostfiles.Pending(ctx, h, "balancer", files)
	if err != nil {
		return nil, err
	}
	explained = append(explained, node.ExplainPendingReloads(explained, changed)...)
	units, err := readUnits(ctx, h, files)
	if err != nil {
		return nil, err
	}
	for i, unit := range unitsFor(files) {
		explained = slices.Concat(explained, node.ExplainDaemon(unit.Name, phase.ChangeReload, anyUnder(changed, unit.Dir), units[i].Active), node.ExplainEnabling(unit.Name, units[i]))
	}
	return explained, nil
}

// readUnsharedBalancer reads a host's balancer configuration, and fails if it serves anything else.
func readUnsharedBalancer(ctx context.Context, h host.Reader, local bool) (b hostfiles.Balancer, err error) {
	if local {
		b.HAProxy, err = hostfiles.ReadHAProxy(ctx, h)
	} else {
		b, err = hostfiles.ReadBalancer(ctx, h)
	}
	if err != nil {
		return b, err
	}
	var all []error
	for _, c := range b.Conflicts() {
		all = append(all, &failure.ConflictError{
			What: c.What, Why: "ha-install would replace the whole file and stop that service",
			Run: c.Fix,
		})
	}
	return b, phase.Join(all...)
}

// Unshared is readUnsharedBalancer as a gate, for workflows that rewrite balancers and have
// no preflight.
func Unshared(s *session.Session, hosts []inventory.Host) phase.Check {
	return phase.Check{Name: "the balancers to serve only this cluster", Run: func(ctx context.Context) error {
		return phase.Final(s.Each(ctx, hosts, func(ctx context.Context, _ inventory.Host, h host.Host) error {
			_, err := readUnsharedBalancer(ctx, h, s.Cluster.BalancesLocally())
			return err
		}))
	}}
}

// NewcomersLast sorts existing balancers before new ones. Until the VIP holder lists a new
// balancer as a peer, that balancer gets no VRRP advertisements and would take the VIP
// too.
func NewcomersLast(balancers []inventory.Host, facts map[string]node.HostFacts) []inventory.Host {
	ordered := slices.Clone(balancers)
	slices.SortStableFunc(ordered, func(a, b inventory.Host) int {
		switch x, y := facts[a.Name].KnownToPeers(a), facts[b.Name].KnownToPeers(b); {
		case x == y:
			return 0
		case x:
			return -1
		}
		return 1
	})
	return ordered
}

// anyUnder reports whether one of the paths is in dir, which ends with a slash.
func anyUnder(paths []string, dir string) bool {
	return slices.ContainsFunc(paths, func(p string) bool { return strings.HasPrefix(p, dir) })
}
