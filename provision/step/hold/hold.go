// Package hold stops a host's part of the cluster, so that no boot and no package's script starts it again.
// Each unit gets a condition on a file. Units stay enabled, and whatever cleans the host ends the hold.
package hold

import (
	"context"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/templates"
)

// The daemons. The masters' timers are held with the kubelet.
const (
	Kubelet    = "kubelet"
	Keepalived = "keepalived"
)

func conditions(daemon string, ih inventory.Host) (files []host.File) {
	units := []string{daemon + ".service"}
	if daemon == Kubelet && ih.Role == inventory.RoleControlPlane {
		units = append(units, templates.RenewalService, templates.BackupService)
	}
	for _, unit := range units {
		files = append(files, host.File{
			Path: "/etc/systemd/system/" + unit + ".d/90-ha-install-hold.conf", Mode: 0o644,
			Content: []byte("[Unit]\nConditionPathExists=!" + gatekeeper.HoldFile(daemon) + "\n"),
		})
	}
	return files
}

func flag(daemon string) host.File {
	return host.File{Path: gatekeeper.HoldFile(daemon), Mode: 0o644, Content: []byte("stopped by ha-install; ha-install status INVENTORY says how to go on\n")}
}

// Held reports whether a daemon is held. The kubelet's file comes last, also on a host without a kubelet, so
// it says that the whole host has stopped.
func Held(ctx context.Context, h host.Reader, daemon string) (bool, error) {
	return system.Exists(ctx, h, gatekeeper.HoldFile(daemon))
}

// Turn stops a host that serves, behind the usual gates.
func Turn(s *session.Session, ih inventory.Host) controlplane.Turn {
	now := Now(s, ih)
	return controlplane.Turn{
		Name: now.Name, Host: ih, Done: now.Done,
		Change: func(ctx context.Context, graceful bool) error { return stop(ctx, s, ih, graceful) },
		Explain: func(ctx context.Context) ([]phase.Change, error) {
			change := explain(s, ih)
			if ih.Role != inventory.RoleControlPlane {
				return []phase.Change{change}, nil
			}
			d := quorum.Project(s.Etcd.Probe(ctx, etcd.Options{ReadOnly: true}), gate.MemberRestart(ih))
			change.Figures = gate.QuorumFigures(d.Before, d.After)
			return append(balancer.ExplainDrain(s, ih), change), nil
		},
		Exceptions: controlplane.Exceptions{StopsHost: true, StaysDown: true},
	}
}

// Now stops a host that has no clients and no vote to lose. ih must have the address that its processes use.
func Now(s *session.Session, ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "hold", Host: ih.Name, Explain: phase.Explains(explain(s, ih)),
		Done: func(ctx context.Context) (bool, error) { return Held(ctx, s.On(ih.Name), Kubelet) },
		Do:   func(ctx context.Context) error { return stop(ctx, s, ih, false) },
	}
}

func explain(s *session.Session, ih inventory.Host) phase.Change {
	parts := map[inventory.Role][]string{inventory.RoleControlPlane: {Kubelet, "the control plane"}, inventory.RoleWorker: {Kubelet}}[ih.Role]
	if HasKeepalived(s.Cluster, ih) {
		parts = append(parts, Keepalived)
	}
	return phase.Change{Kind: phase.ChangeRun, Name: strings.Join(parts, ", "), Text: "stopped, and not started by a boot"}
}

// HasKeepalived includes the balancers of a former endpoint.
func HasKeepalived(c *inventory.Cluster, ih inventory.Host) bool {
	return c.BalancingOn(ih).Balances(ih)
}

func stop(ctx context.Context, s *session.Session, ih inventory.Host, graceful bool) error {
	h, isNode := s.On(ih.Name), ih.Role != inventory.RoleLoadBalancer
	var files []host.File
	if isNode {
		files = conditions(Kubelet, ih)
	}
	if HasKeepalived(s.Cluster, ih) {
		files = append(append(files, conditions(Keepalived, ih)...), flag(Keepalived))
	}
	if _, err := host.UploadAll(ctx, h, files); err != nil {
		return err
	}
	err := system.RunAll(ctx, h, []string{"systemctl", "daemon-reload"})
	if err == nil && HasKeepalived(s.Cluster, ih) {
		err = system.StopUnits(ctx, h, []string{"systemctl", "stop"}, "keepalived.service")
	}
	switch {
	case err != nil:
	case isNode: // the swap ends with a start of the kubelet, which the new file prevents
		err = controlplane.SwapFiles(ctx, h, ih, []host.File{flag(Kubelet)}, controlplane.RestartOf(ih, graceful))
	default:
		_, err = h.Upload(ctx, flag(Kubelet))
	}
	return err
}

// Release lets a daemon start, and starts it if the host has it.
func Release(s *session.Session, ih inventory.Host, daemon string) phase.Phase {
	h, paths := s.On(ih.Name), []string{gatekeeper.HoldFile(daemon)}
	for _, f := range conditions(daemon, ih) {
		paths = append(paths, f.Path)
	}
	has := daemon == Kubelet && ih.Role != inventory.RoleLoadBalancer || daemon == Keepalived && HasKeepalived(s.Cluster, ih)
	commands := [][]string{append([]string{"rm", "-f"}, paths...)}
	change := phase.Change{Kind: phase.ChangeClean, Name: paths[0]}
	if has {
		commands = append(commands, []string{"systemctl", "daemon-reload"}, []string{"systemctl", "start", daemon + ".service"})
		change = phase.Change{Kind: phase.ChangeStart, Name: daemon}
	}
	return phase.Phase{
		Name: "start-" + daemon, Host: ih.Name, Explain: phase.Explains(change),
		Done: func(ctx context.Context) (bool, error) {
			if seen, err := h.Stat(ctx, paths...); len(seen) > 0 || err != nil || !has {
				return len(seen) == 0, err
			}
			return system.UnitActive(ctx, h, daemon)
		},
		Do:    func(ctx context.Context) error { return system.RunAll(ctx, h, commands...) },
		After: []string{"hold"},
		Foresee: func(context.Context, []string) (phase.State, []phase.Change, error) {
			if !has {
				return phase.AlreadyDone, nil, nil
			}
			return phase.ToChange, []phase.Change{change}, nil
		},
	}
}

// Lift ends a hold, and starts nothing.
func Lift(s *session.Session, ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "release", Host: ih.Name, Explain: phase.Explains(phase.Change{Kind: phase.ChangeClean, Name: gatekeeper.HoldFile("*")}),
		Do: system.Running(s.On(ih.Name), "rm", "-f", gatekeeper.OutOfServiceFile, gatekeeper.HoldFile(Keepalived), gatekeeper.HoldFile(Kubelet)),
	}
}

// Serves returns the checks that a node works again. Other masters may be down.
func Serves(s *session.Session, ih inventory.Host) (checks []phase.Check) {
	if ih.Role == inventory.RoleControlPlane {
		want := quorum.Want{What: "with " + ih.Name, AllHealthy: true, Learners: quorum.AnyLearners}
		for _, other := range inventory.WithoutHost(s.Cluster, ih.Name).ControlPlanes() {
			want.Missing = append(want.Missing, layout.PeerURL(other))
		}
		checks = append(checks, gate.EtcdServes(s, ih), gate.QuorumWith(s, want, ih), gate.ComponentsHealthy(s, ih))
	}
	if ih.Role != inventory.RoleLoadBalancer {
		checks = append(checks, gate.KubeletHealthy(s, ih), gate.NodeReady(s, ih))
	}
	return checks
}
