package balancer

import (
	"bytes"
	"context"
	"slices"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/haproxy"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates"
)

// serverChanges returns none if HAProxy needs a reload. That includes an interrupted run, after which the file
// no longer tells what runs.
func serverChanges(ctx context.Context, h host.Host, s declared.Set) ([]haproxy.ServerChange, error) {
	i := slices.IndexFunc(s.Files, func(f host.File) bool { return f.Path == templates.HAProxyConfigPath })
	if i < 0 || !bytes.Contains(s.Files[i].Content, []byte("\nlisten "+templates.FrontendPrefix)) {
		return nil, nil
	}
	pending, err := hostfiles.Pending(ctx, h, s.Name, s.Without(templates.HAProxyConfigPath).Files)
	if err != nil || slices.Contains(pending, templates.HAProxyConfigPath) || slices.Contains(pending, templates.HAProxyCAPath) {
		return nil, err
	}
	before, err := system.ReadOptional(ctx, h, templates.HAProxyConfigPath)
	return haproxy.ServerChanges(before, s.Files[i].Content), err
}

// insteadOfReload returns the declared.Unit's Instead for HAProxy.
func insteadOfReload(h host.Host, changes []haproxy.ServerChange) func(context.Context) bool {
	if len(changes) == 0 {
		return nil
	}
	return func(ctx context.Context) bool {
		err := APIServerBackend.ChangeServers(ctx, h, changes)
		if err != nil && ctx.Err() == nil {
			phase.Tell(ctx, "reloading HAProxy, which ends the connections of its frontends within ten minutes: "+err.Error())
		}
		return err == nil
	}
}

// explainUnits shows no reload where none is needed.
func explainUnits(ctx context.Context, h host.Host, is declared.State) ([]phase.Change, error) {
	changes, err := serverChanges(ctx, h, is.Set)
	units := is.ExplainUnits()
	for i, c := range units {
		if len(changes) > 0 && c.Kind == phase.ChangeReload && c.Name == "haproxy" {
			units[i] = phase.Change{Kind: phase.ChangeRun, Name: c.Name, Text: "gets the servers of its frontends through its socket"}
		}
	}
	return units, err
}
