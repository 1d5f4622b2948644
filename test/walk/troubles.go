package walk

import (
	"github.com/ha-install/ha-install/test/sim"
)

// Damage takes an item from a host, by the Kind and Name that status.Declared gives it. What runs there
// goes on until it is restarted. It fails for an item that the simulated host does not have.
func (o *Operator) Damage(name, kind, item string) error {
	o.pause()
	if err := o.World.Damage(name, kind, item); err != nil {
		return err
	}
	o.note("# %s loses the %s %s", name, kind, item)
	return nil
}

// Crash ends a daemon, such as kubelet. systemd starts it again unless Damage has taken what it needs.
func (o *Operator) Crash(name, daemon string) {
	o.note("# %s of %s crashes", daemon, name)
	o.World.Crash(name, daemon+".service")
}

// BreakKubelet deletes a node's kubelet program and ends the kubelet, so that its Node is not ready.
func (o *Operator) BreakKubelet(name string) {
	o.t.Helper()
	if err := o.Damage(name, "program", "kubelet"); err != nil {
		o.t.Fatal(err)
	}
	o.Crash(name, "kubelet")
}

// FillEtcd raises NOSPACE. It reports false if the cluster took no writes before.
func (o *Operator) FillEtcd() bool {
	o.pause()
	filled := o.World.Fill()
	if filled {
		o.note("# etcd is full")
	}
	return filled
}

// GuardNodes installs the webhook of [sim.World.GuardNodes].
func (o *Operator) GuardNodes() {
	o.pause()
	o.note("# the webhook %s guards updates of Nodes", sim.Guard)
	o.World.GuardNodes()
}
