package scenario

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/members"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/test/sim"
)

func LessHosts(c *inventory.Cluster, names []string) *inventory.Cluster {
	for _, name := range names {
		c = inventory.WithoutHost(c, name)
	}
	return c
}

// Destroy takes the power of hosts for good, and waits until others lead etcd.
func Destroy(w *sim.World, names []string) {
	for _, name := range names {
		w.Destroy(name)
	}
	for range 2 { // who asks first has them elect one
		w.Leader()
		time.Sleep(10 * time.Second)
	}
}

// RemoveDead is `ha-install remove --dead`; cut may be nil.
func RemoveDead(ctx context.Context, w *sim.World, c *inventory.Cluster, dir string, dead []string, cut *sim.Cut) (phase.Tally, error) {
	target, o, err := members.RemoveDeadTarget(c, dead)
	if err != nil {
		return phase.Tally{}, err
	}
	return overcome(ctx, w, target, dir, o, cut)
}

// RemoveHost is `ha-install remove --force`; cut may be nil.
func RemoveHost(ctx context.Context, w *sim.World, c *inventory.Cluster, o members.RemoveOptions, cut *sim.Cut) (phase.Tally, error) {
	w.MayLeave = []string{o.Host}
	ctx = w.Begin(ctx, cut)
	site := session.Connect(ctx, c, "", w.Dial)
	defer site.Close()
	var run phase.Runner
	o.Backup = BackupsIn(w)
	err := members.Remove(o).Run(ctx, site, nil, &run)
	return run.Tally(), err
}

// Joined is unfinished for a cluster whose members joined in another order than
// the inventory has them, with the Node of every host.
func Joined(w *sim.World, c *inventory.Cluster) string {
	text := Unfinished(w, c)
	for _, ih := range c.Nodes() {
		if !slices.Contains(w.API.Names("nodes"), "/"+ih.Name) {
			text += "; no Node " + ih.Name
		}
	}
	return text
}

// ReplaceHost is `ha-install replace` of one master; with may be "", cut nil.
func ReplaceHost(ctx context.Context, w *sim.World, c *inventory.Cluster, dir, lost, with string, cut *sim.Cut) (phase.Tally, error) {
	return ReplaceHosts(ctx, w, c, dir, []string{lost}, Named(with), cut)
}

// Named is a list of one name, or of none for "".
func Named(name string) []string { return strings.Fields(name) }

// ReplaceHosts is `ha-install replace`; with and cut may be nil.
func ReplaceHosts(ctx context.Context, w *sim.World, c *inventory.Cluster, dir string, lost, with []string, cut *sim.Cut) (phase.Tally, error) {
	target, o, err := members.ReplaceTarget(c, lost, with)
	if err != nil {
		return phase.Tally{}, err
	}
	return overcome(ctx, w, target, dir, o, cut)
}

// overcome does what there is to do about hosts that are lost.
func overcome(ctx context.Context, w *sim.World, target *inventory.Cluster, dir string, o members.ReplaceOptions, cut *sim.Cut) (phase.Tally, error) {
	w.MayLeave = inventory.HostNames(o.Lost)
	ctx = w.Begin(ctx, cut)
	site := session.Connect(ctx, target, dir, w.Dial)
	defer site.Close()
	var run phase.Runner
	o.Backup = BackupsIn(w)
	err := members.Replace(o).Run(ctx, site, nil, &run)
	return run.Tally(), err
}

// one more master than the test's cluster has, which is not there yet.
func AndOneMore(c *inventory.Cluster) *inventory.Cluster {
	return inventory.WithoutHost(inventory.WithoutHost(FiveMasters(c), "cp-5"), "w-2")
}

// Loss is a finished cluster in which something was lost.
func Loss(t *testing.T, have, c *inventory.Cluster, dir string, lose func(*sim.World)) *sim.State {
	t.Helper()
	return MadeBy(t, c, func(t *testing.T, w *sim.World) {
		Running(t, w, have, dir)
		lose(w)
	})
}
