package reboot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/internal/gatekeeper"
	"github.com/ha-install/ha-install/provision/internal/hold"
	"github.com/ha-install/ha-install/provision/internal/hostio"
	"github.com/ha-install/ha-install/provision/internal/rejoin"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/renew"
	"github.com/ha-install/ha-install/provision/session"
)

// Start follows a Shutdown, once the hosts have power. It lifts the cordons only when every Node works, so
// that the pods do not crowd onto the first ones.
func Start(o ShutdownOptions) session.Workflow {
	return session.Workflow{Verb: "start", Open: func(_ context.Context, s *session.Session) (session.Job, error) {
		c := openCluster(s, o)
		return session.Job{
			Begin: c.survey, Stages: c.wake,
			Then: func(ctx context.Context, run *phase.Runner) error {
				if err := renew.Expired(ctx, s, run); err != nil {
					return err
				}
				return run.Run(ctx, c.resume())
			},
			Preview: func(context.Context) ([]phase.Stage, error) { return c.resume(), nil },
		}, c.requireHosts()
	}}
}

// wake starts the kubelets that an interrupted shutdown has stopped.
func (c *wholeCluster) wake() []phase.Stage {
	return []phase.Stage{
		phase.One(phase.Phase{Name: "clocks", Gate: []phase.Check{c.clocksAgree()}}),
		phase.InParallel(c.Cluster.Nodes(), func(ih inventory.Host) phase.Phase { return hold.Release(c.Session, ih, hold.Kubelet) }),
	}
}

// clocksAgree waits for the time services. A host whose battery ran flat would reject every certificate, and sign wrong ones.
func (c *wholeCluster) clocksAgree() phase.Check {
	return phase.Check{Name: "the hosts' clocks", Run: func(ctx context.Context) error {
		return c.Each(ctx, c.Cluster.Spec.Hosts, func(ctx context.Context, _ inventory.Host, h host.Host) error {
			out, err := h.Query(ctx, "date", "+%s")
			seconds, unread := strconv.ParseInt(strings.TrimSpace(string(out)), 10, 64)
			if off := time.Since(time.Unix(seconds, 0)).Abs(); err == nil && unread == nil && off > time.Minute {
				return fmt.Errorf("its clock is %s from this machine's; run there: timedatectl set-ntp true", off.Round(time.Second))
			}
			return cmp.Or(err, unread)
		})
	}}
}

func (c *wholeCluster) resume() []phase.Stage {
	forget := phase.Phase{
		Name: "record", Explain: explain(phase.ChangeClean, gatekeeper.ShutdownFile, "is removed"),
		Done: func(context.Context) (bool, error) { return !c.Admission().Has(gatekeeper.Shutdown), nil },
		Do:   rejoin.Forget(c.Session, gatekeeper.ShutdownFile),
	}
	return []phase.Stage{
		phase.InParallel(c.Cluster.ControlPlanes(), func(ih inventory.Host) phase.Phase { return proveNode(c.Session, ih) }),
		phase.InParallel(c.Cluster.Workers(), func(ih inventory.Host) phase.Phase { return proveNode(c.Session, ih) }),
		phase.Chain(c.drainer.UncordonAll(), forget, verifyPods(c.Session, inventory.Host{}), c.drainer.AwaitAll()),
	}
}

// AwaitHosts returns when all hosts take a login, or after o.Timeout. It does not wait for a host that is out of
// service, or shows a wrong key. Start reports those that are missing.
func AwaitHosts(ctx context.Context, c *inventory.Cluster, baseDir string, dial session.Dial, o ShutdownOptions, tell func(string)) {
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	settled, said := slices.Clone(o.Without), ""
	var record gatekeeper.Maintenance
	for round := 0; ; round++ {
		missing := *c
		missing.Spec.Hosts = slices.DeleteFunc(slices.Clone(c.Spec.Hosts), func(ih inventory.Host) bool {
			return slices.Contains(settled, ih.Name) || slices.ContainsFunc(record.Hosts, func(a gatekeeper.Absence) bool { return a.Host == ih.Name })
		})
		names := strings.Join(inventory.HostNames(missing.Spec.Hosts), ", ")
		if names == "" {
			return
		}
		if round > 0 {
			if names != said {
				tell("waiting for " + names + " to boot")
			}
			if said = names; !phase.Pause(ctx, time.Second) {
				return
			}
		}
		s := session.Connect(ctx, &missing, baseDir, dial)
		settled = append(settled, hostsUp(ctx, s, &record)...)
		_ = s.Close() // it has only read
	}
}

// hostsUp does not count a host that is about to power off.
func hostsUp(ctx context.Context, s *session.Session, record *gatekeeper.Maintenance) (names []string) {
	leaving, _ := session.Gather(ctx, s, s.Cluster.Spec.Hosts, hostio.Has(ImminentFile)) // the others are asked again
	for _, ih := range s.Cluster.Spec.Hosts {
		if leaves, answers := leaving[ih.Name]; answers && !leaves || errors.As(s.Down()[ih.Name], new(*host.HostKeyError)) {
			names = append(names, ih.Name)
		}
	}
	for _, ih := range s.Connected(s.Cluster.ControlPlanes()) {
		content, _ := s.On(ih.Name).ReadFile(ctx, gatekeeper.MaintenanceFile) // most clusters have none
		if own := gatekeeper.DecodeMaintenance(content); own.Serial > record.Serial {
			*record = own
		}
	}
	return names
}
