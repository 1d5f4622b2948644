package watch

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/sshhost"
	"github.com/ha-install/ha-install/provision/run/state"
)

// fence keeps all clients from this master's API server while its etcd serves a cluster of its own, as after a restore by
// hand. That server is ready by its own account, so no balancer would leave it out. The fence is one rule of the firewall,
// which ends with this process.
type fence struct {
	closed bool
	known  bool // a process that was killed may have left its rule
}

// standing is what the fence depends on.
type standing struct {
	outvoted bool // a healthy majority serves other data
	rebuilt  bool // a restore or a recovery has given it this data, so the majority is the old cluster
	agrees   bool // a healthy majority serves the cluster, and nobody another
	locked   bool // an operation holds this master
}

// shouldClose keeps a closed fence when the majority falls silent, because the data here is still foreign.
func shouldClose(s standing, closed bool) bool {
	switch {
	case s.rebuilt:
		return false
	case s.outvoted:
		return closed || !s.locked
	}
	return closed && !s.agrees && !s.locked
}

func (o *observer) standing(ctx context.Context, v quorum.Verdict) standing {
	s := standing{
		outvoted: slices.Contains(v.Outvoted(), o.Config.Host),
		agrees:   v.Proven && v.State != quorum.Split && 2*v.Healthy > len(o.cluster.ControlPlanes()),
		locked:   o.locked,
	}
	if s.outvoted {
		note, err := state.RestoreRecord.Read(ctx, o.Master)
		s.rebuilt = err != nil || note != nil && !note.Abandoned && note.After != v.ClusterID
	}
	return s
}

// keepFence sets a closed fence in each round, because a firewall's reload removes it.
func (o *observer) keepFence(ctx context.Context, v quorum.Verdict) {
	closes := shouldClose(o.standing(ctx, v), o.fence.closed)
	if o.Fence == nil || !closes && !o.fence.closed && o.fence.known {
		return
	}
	err := o.Fence(ctx, o.Config.Address, closes)
	switch {
	case err != nil:
		o.Tell("cannot keep clients from this master's foreign data: " + err.Error())
	case closes && !o.fence.closed:
		o.Tell("its API server takes no clients, because its etcd serves a cluster of its own; run ha-install status INVENTORY")
	case !closes && o.fence.closed:
		o.Tell("its API server takes clients again")
	}
	o.fence = fence{closed: closes, known: true}
}

func (o *observer) openFence(ctx context.Context) {
	if o.fence.closed {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		_ = o.Fence(ctx, o.Config.Address, false) // the next process tries again
	}
}

// LocalFence is Options.Fence on a real master. It resets connections, so that the balancers and their clients move on at once.
func LocalFence(ctx context.Context, address string, closed bool) error {
	ip, err := netip.ParseAddr(address)
	if err != nil {
		return fmt.Errorf("this master's address: %w", err)
	}
	program := "iptables"
	if ip.Is6() {
		program = "ip6tables"
	}
	rule := func(action string) error {
		return system.RunAll(ctx, sshhost.Local(address), []string{
			program, "--wait", "5", action, "INPUT", "--destination", address, "--protocol", "tcp", "--dport", layout.APIPort,
			"--jump", "REJECT", "--reject-with", "tcp-reset",
		})
	}
	switch there := rule("--check") == nil; {
	case closed && !there:
		return rule("--insert")
	case !closed && there:
		return rule("--delete")
	}
	return nil
}
