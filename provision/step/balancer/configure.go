package balancer

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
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
	before, err := system.ReadOptional(ctx, s.On(ih.Name), templates.KeepalivedPath)
	if before == nil {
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
	p := install(k, name, ih, func(ctx context.Context) ([]host.File, error) { return balancerFiles(ctx, k, ih, guests) })
	p.ForAll = true // phases on any host may query this balancer
	p.Gate = append(p.Gate, gate.UnitActive(k.Session, ih, "keepalived"))
	return p
}

// wantedFiles returns the files that a balancer should have.
type wantedFiles func(context.Context) ([]host.File, error)

// install gives a balancer its files, and runs the daemons that they configure.
func install(k *node.Kit, name string, ih inventory.Host, wanted wantedFiles) phase.Phase {
	h := k.On(ih.Name)
	p := declared.Step(name, h, func(ctx context.Context) (declared.Set, error) {
		files, err := wanted(ctx)
		return declared.Balancer(files), err
	}, func(ctx context.Context, is declared.State) ([]phase.Change, error) {
		explained, err := node.ExplainFiles(ctx, k, h, is.Files)
		if err != nil {
			return nil, err
		}
		units, err := explainUnits(ctx, h, is)
		return slices.Concat(explained, node.ExplainPendingReloads(explained, is.Pending), units), err
	})
	p.Do = func(ctx context.Context) error {
		files, err := wanted(ctx)
		if err != nil {
			return err
		}
		return InstallFiles(ctx, h, files)
	}
	p.Gate = []phase.Check{gate.UnitActive(k.Session, ih, "haproxy")}
	return p
}

// balancerFiles renders the files of a balancer with the interface that holds
// its internal address, unless the inventory names one.
func balancerFiles(ctx context.Context, k *node.Kit, ih inventory.Host, guests []inventory.Host) ([]host.File, error) {
	_, b, err := Settings(ctx, k, ih, guests)
	if err != nil {
		return nil, err
	}
	d, err := k.Declared(ctx, ih)
	if err != nil {
		return nil, err
	}
	return d.BalancerFiles(b)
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
// and reloads without dropping connections. It rejects a balancer that also serves something else.
func InstallFiles(ctx context.Context, h host.Host, files []host.File) error {
	s := declared.Balancer(files)
	b, err := readUnsharedBalancer(ctx, h, !s.Has(templates.KeepalivedPath))
	if err != nil {
		return err
	}
	for _, c := range []hostfiles.Config{b.HAProxy, b.Keepalived} {
		if c.Owner == hostfiles.Package {
			s.Disposable = append(s.Disposable, c.Path)
		}
	}
	changes, err := serverChanges(ctx, h, s)
	if err != nil {
		return err
	}
	s.Units[0].Prepare, s.Units[0].Instead = APIServerBackend.SuperviseCommand(), insteadOfReload(h, changes)
	s.Validate = func(ctx context.Context, _ []string) error {
		if err := validateHAProxy(ctx, h, files); err != nil {
			return err
		}
		return validateKeepalived(ctx, h, files)
	}
	return s.Make(ctx, h)
}

// validateKeepalived validates the new configuration with keepalived --config-test,
// which fails until the track script exists.
func validateKeepalived(ctx context.Context, h host.Host, files []host.File) error {
	for _, f := range files {
		if f.Path == templates.KeepalivedCheckPath { // the test needs the check script in place
			if err := hostfiles.Put(ctx, h, []host.File{f}); err != nil {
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
			if err := hostfiles.Put(ctx, h, []host.File{f}); err != nil {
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
