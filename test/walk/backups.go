package walk

import (
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// Backup runs backup create, and returns the backup's path, or "".
func (o *Operator) Backup() string {
	o.pause()
	b, err := scenario.BackUp(o.t.Context(), o.World, o.Current(), scenario.BackupsIn(o.World), nil, nil)
	o.note("ha-install backup create %s  # %v", o.nameOf(o.Current()), err == nil)
	if err != nil {
		return ""
	}
	o.steps = append(o.steps, Step{Line: "ha-install backup create INVENTORY", File: o.Current()})
	return o.keep(b.Path)
}

// FireTimer takes a scheduled backup from a master's member, and returns its path, or "". Like the real timer,
// it needs quorum and room for its record in etcd, and asks nothing about the hosts' unfinished work.
func (o *Operator) FireTimer(master string) string {
	o.pause()
	w := o.World
	if w.Host(master).Off() || w.Leader() == "" || w.Alarms() > 0 {
		return ""
	}
	ctx := w.Begin(o.t.Context(), nil)
	s := session.ConnectAsync(ctx, o.Current(), "", w.Dial)
	defer func() { _ = s.Close() }()
	options := scenario.BackupsIn(w)
	options.Prefer, options.Scheduled = master, true
	b, err := snapshot.Take(ctx, s, options, &phase.Runner{})
	o.note("# the backup timer fires on %s: %v", master, err == nil)
	if err != nil {
		return ""
	}
	return o.keep(b.Path)
}

func (o *Operator) keep(path string) string {
	o.newest = path
	o.books.backups[path] = o.reachable()
	return path
}
