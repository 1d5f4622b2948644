package members

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/decay"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates/timing"
)

// RebuildOptions names living nodes, and says how they are drained.
type RebuildOptions struct {
	Hosts           []string
	DrainTimeout    time.Duration // 0 means cordon.DefaultDrainTimeout
	DeleteUnmanaged bool          // otherwise pods without a controller restart in place
	Workloads       cordon.Patience
}

// Decayed reports whether Rebuild, and not Replace, is the way to replace hosts with themselves. That holds for
// workers, and for one master that has its etcd data, but cannot run containers for a reason that has no other cure.
func Decayed(ctx context.Context, c *inventory.Cluster, baseDir string, dial session.Dial, names []string) bool {
	hosts := named(c, names)
	switch {
	case len(hosts) != len(names):
		return false
	case onlyWorkers(hosts)():
		return true
	case len(hosts) > 1 || hosts[0].Role != inventory.RoleControlPlane:
		return false
	}
	one := *c
	one.Spec.Hosts = hosts
	s, end := connectBriefly(ctx, &one, baseDir, dial)
	defer end()
	return masterIsDecayed(ctx, s, hosts[0])
}

// masterIsDecayed takes an error for no.
func masterIsDecayed(ctx context.Context, s *session.Session, ih inventory.Host) bool {
	ctx, cancel := context.WithTimeout(ctx, phase.DefaultGateTimeout)
	defer cancel()
	h := s.On(ih.Name)
	if seen, _ := h.Stat(ctx, layout.EtcdMemberDir); len(seen) == 0 {
		return false
	}
	findings, err := diagnose.Read(ctx, h, append([]diagnose.Component{diagnose.Containerd, diagnose.Kubelet}, diagnose.ControlPlane...)...)
	if err != nil {
		return false
	}
	if findings[0].Running && !runtimeAnswers(ctx, h) {
		return true
	}
	if i := slices.IndexFunc(findings, func(f diagnose.Finding) bool { return f.Crashing }); i >= 0 { // each needs those before it
		return findings[i].Component != diagnose.Etcd && (findings[i].Kind == diagnose.Unknown || findings[i].Kind == diagnose.DamagedRuntime)
	}
	client, err := s.API(ctx, ih)
	if err != nil || client.Readyz(ctx) != nil {
		return false
	}
	f, _ := decay.Examine(ctx, s, client, ih.Name)
	return f.Any()
}

// runtimeAnswers tells a containerd that works from one that hangs, or runs without its plugins.
func runtimeAnswers(ctx context.Context, h host.Reader) bool {
	ctx, cancel := timing.WithTimeout(ctx, answersWithin, timing.RequestTrips)
	defer cancel()
	_, err := h.Query(ctx, "ctr", "-n", "k8s.io", "images", "ls")
	return err == nil
}

// Rebuild replaces living nodes with themselves, one at a time. It drains a node if it can, moves the state of its
// runtime aside, and brings software and images back. The Node, its local volumes and its etcd member stay.
//
// It leaves no record. What a killed run has stopped or taken away, status names and apply brings back.
func Rebuild(o RebuildOptions) session.Workflow {
	o.DrainTimeout = cmp.Or(o.DrainTimeout, cordon.DefaultDrainTimeout)
	isNamed := func(ih inventory.Host) bool { return slices.Contains(o.Hosts, ih.Name) }
	needs := func(ih inventory.Host) bool { return isNamed(ih) || ih.Role != inventory.RoleWorker }
	return session.Workflow{Verb: "replace", Needs: needs, Open: func(ctx context.Context, s *session.Session) (session.Job, error) {
		hosts := named(s.Cluster, o.Hosts)
		if err := requireLiving(s, hosts); err != nil {
			return session.Job{}, err
		}
		k, err := node.Open(ctx, s)
		var all []*rebuild
		for _, ih := range hosts {
			all = append(all, &rebuild{Kit: k, RebuildOptions: o, ih: ih})
		}
		return session.Job{
			KeepsMasters: onlyWorkers(hosts),
			Begin:        func(ctx context.Context) error { return beginRebuilds(ctx, k, all) },
			Stages: func() (stages []phase.Stage) {
				for _, r := range all {
					stages = append(stages, phase.Chain(r.phases()...))
				}
				return stages
			},
			Inputs: func() (map[string]any, error) { return k.PlanInputs() },
		}, err
	}}
}

func requireLiving(s *session.Session, hosts []inventory.Host) error {
	for _, ih := range hosts {
		if s.LeftOut()[ih.Name] != nil {
			return &failure.ConflictError{What: ih.Name + " is out of service", Why: "replace would start it", Run: "ha-install maintenance end INVENTORY " + ih.Name}
		}
		if _, err := s.Host(ih.Name); err != nil {
			return &failure.ConflictError{
				What: ih.Name + " does not answer", Why: err.Error(),
				Run: "if it is dead, ha-install remove --dead INVENTORY " + ih.Name + ", then join a new worker with apply",
			}
		}
	}
	return nil
}

func beginRebuilds(ctx context.Context, k *node.Kit, all []*rebuild) error {
	if err := k.FindStartingPoint(ctx); err != nil {
		return err
	}
	for _, r := range all {
		if _, bare := k.SplitByInService([]inventory.Host{r.ih}); len(bare) > 0 {
			return &failure.ConflictError{What: r.ih.Name + " has not joined the cluster", Why: "it has nothing to replace", Run: "ha-install apply INVENTORY"}
		}
		if err := r.probe(ctx); err != nil {
			return err
		}
	}
	return nil
}

// connectBriefly is for reading, and does not wait long for a host that stays silent.
func connectBriefly(ctx context.Context, c *inventory.Cluster, baseDir string, dial session.Dial) (_ *session.Session, end func()) {
	dialling, cancel := context.WithCancel(ctx)
	silent := time.AfterFunc(loginPatience, cancel)
	defer silent.Stop()
	s := session.Connect(host.WhenGreeted(dialling, func() { silent.Stop() }), c, baseDir, dial)
	return s, func() {
		_ = s.Close() // it has only read
		cancel()
	}
}
