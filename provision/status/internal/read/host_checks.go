package read

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/balancer"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/internal/declared"
	"github.com/ha-install/ha-install/provision/internal/gatekeeper"
	"github.com/ha-install/ha-install/provision/internal/handedit"
	"github.com/ha-install/ha-install/provision/internal/kubeletflags"
	"github.com/ha-install/ha-install/provision/internal/look"
	"github.com/ha-install/ha-install/provision/internal/staticpod"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/status/internal/certfiles"
	"github.com/ha-install/ha-install/provision/status/internal/facts"
	"github.com/ha-install/ha-install/provision/system"
	"github.com/ha-install/ha-install/provision/units"
)

// hostChecks asks one host everything that needs no API server.
type hostChecks struct {
	session *session.Session
	ih      inventory.Host
	st      *facts.Host
	logs    *logReader
	configs *handedit.Configs

	checks sync.WaitGroup
	mu     sync.Mutex
}

// check runs in the background, and notes a failure as a check that could not be made.
func (c *hostChecks) check(what string, run func() error) {
	c.checks.Go(func() {
		if err := run(); err != nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.st.Unchecked = append(c.st.Unchecked, what+": "+facts.StatusText(err))
			c.st.Late = c.st.Late || errors.Is(err, context.DeadlineExceeded)
		}
	})
}

func (c *hostChecks) run(ctx context.Context, probes *masterProbes) {
	st := c.st
	h, err := c.session.Host(c.ih.Name)
	if err != nil {
		st.SSH = err.Error()
		probes.put(c.ih.Name, nil)
		return
	}
	c.check("its clock and certificates", func() error { return c.probe(ctx, h, probes) })
	c.check("whether an operation is running", func() (err error) { st.Held, err = h.Holder(ctx); return err })
	shared := phase.Reusing(phase.WithReadings(ctx)) // the check of settings reads the static pods, too
	c.checks.Go(func() { c.Files(shared, h) })
	if st.Balances || st.LocalBalancer {
		c.checks.Go(func() { balancerStatus(ctx, h, st) })
		c.vips(ctx, h)
	}
	if c.ih.Role != inventory.RoleLoadBalancer {
		c.checks.Go(func() { st.Kubelet = c.logs.state(c.ih, kube.KubeletHealthz(ctx, h)) })
		c.check("its disks and containerd", func() error { return c.node(ctx, h) })
	}
	if c.ih.Role == inventory.RoleControlPlane {
		c.checks.Go(func() { st.ControllerManager = c.logs.state(c.ih, kube.ControllerManagerHealthz(ctx, h)) })
		c.checks.Go(func() { st.Scheduler = c.logs.state(c.ih, kube.SchedulerReadyz(ctx, h)) })
		c.check("its static pods", func() error { return c.staticPods(shared, h) })
		c.check("its backup schedule", func() (err error) { st.Schedule, err = readScheduleStatus(ctx, h); return err })
		c.check("what its controllers have loaded", func() (err error) { st.Unloaded, err = unloadedCertificates(ctx, c.ih, h); return err })
	}
	c.renewal(ctx, h)
	c.checks.Wait()
	slices.Sort(st.Unchecked)
	for _, unit := range st.Units {
		if unit != facts.OK {
			c.logs.request(c.ih)
		}
	}
}

// Files starts the checks that share one look at the host's files.
func (c *hostChecks) Files(ctx context.Context, h host.Reader) {
	st, cluster, master := c.st, c.session.Cluster, c.ih.Role == inventory.RoleControlPlane
	look.Take(ctx, h, func(q *look.Questions) {
		// Workers are many, so they get few commands. The others' records must be read even if their systemd hangs.
		if d := (declared.Host{Host: c.ih, Cluster: cluster}); c.ih.Role == inventory.RoleWorker {
			d.NoteInspection(ctx, q)
		} else {
			d.NoteFiles(ctx, q)
		}
		handedit.Note(q, c.ih)
		if _, _ = gatekeeper.ReadHost(ctx, q, c.ih.Role); master {
			_, _ = certfiles.ReadDamaged(ctx, q)
		}
	})
	c.check("whether an operation is unfinished", func() (err error) { st.Files, err = gatekeeper.ReadHost(ctx, h, c.ih.Role); return err })
	c.check("what its next boot needs", func() (err error) { st.Gaps, err = declared.Inspect(ctx, h, cluster, c.ih); return err })
	if c.ih.Role != inventory.RoleLoadBalancer {
		c.check("its settings", func() (err error) { st.Edits, err = c.configs.OnNode(ctx, h, c.ih); return err })
		c.check("its kubelet's address", func() (err error) { st.NodeIPIsSet, err = kubeletflags.HasInternalAddress(ctx, h, c.ih); return err })
	}
	if master {
		c.check("its certificates", func() (err error) { st.Damaged, err = certfiles.ReadDamaged(ctx, h); return err })
	}
}

func (c *hostChecks) probe(ctx context.Context, h host.Reader, probes *masterProbes) error {
	st := c.st
	p, err := ProbeHost(ctx, h, c.ih.Role)
	if err != nil {
		probes.put(c.ih.Name, nil)
		if isNoAnswer(err) {
			st.SSH = "connected, but a command got no answer: " + err.Error()
		}
		return err
	}
	probes.put(c.ih.Name, &p)
	st.BootID, st.Uptime = p.bootID, units.Seconds(p.uptime)
	st.Clock = &facts.Clock{Offset: units.Seconds(p.offset), Within: units.Seconds(p.offsetUncertainty)}
	st.EtcdDataGone, st.Certificates, st.PEM = p.etcdEmpty, p.Certificates, p.PEM
	st.DamagedForKubelet = p.DamagedForKubelet
	if len(p.Certificates) > 0 {
		st.Expires = &p.Certificates[0]
	}
	if c.ih.Role == inventory.RoleLoadBalancer {
		st.Disks = p.disks
	}
	return nil
}

func (c *hostChecks) node(ctx context.Context, h host.Reader) error {
	p, err := probeNode(ctx, h)
	if p.containerd == facts.NotActive {
		c.logs.request(c.ih)
	}
	c.st.Containerd, c.st.Disks = p.containerd, p.disks
	c.st.MovedAside = p.movedAside
	return err
}

func (c *hostChecks) staticPods(ctx context.Context, h host.Reader) error {
	m, err := staticpod.Read(ctx, h, c.ih)
	if err != nil {
		return err
	}
	if c.st.ComponentsRun = len(m.Down()) == 0; !c.st.ComponentsRun {
		c.logs.request(c.ih)
	}
	c.st.StrayManifests, c.st.Outdated = m.Strays, m.Differences()
	c.st.APIServerAge = m.Age("kube-apiserver")
	for _, file := range m.UnreadFiles() {
		c.st.Outdated = append(c.st.Outdated, "kube-apiserver has not read "+file+" since it changed")
	}
	return nil
}

// isNoAnswer reports whether err means that a host did not answer at all.
func isNoAnswer(err error) bool {
	var unreachable *host.UnreachableError
	return errors.As(err, &unreachable) || errors.Is(err, host.ErrConnectionLost) || errors.Is(err, context.DeadlineExceeded)
}

func (c *hostChecks) vips(ctx context.Context, h host.Reader) {
	lb := c.session.Cluster.Spec.LoadBalancer
	if lb.VIP != "" {
		c.check("whether it holds the VIP", func() (err error) { c.st.HoldsVIP, err = system.HoldsAddress(ctx, h, lb.VIP); return err })
	}
	if lb.IPv6VIP != "" {
		c.check("whether it holds the ipv6VIP", func() error {
			held, err := system.HoldsAddress(ctx, h, lb.IPv6VIP)
			if err == nil {
				c.st.HoldsIPv6VIP = &held
			}
			return err
		})
	}
}

func balancerStatus(ctx context.Context, h host.Reader, st *facts.Host) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	st.Units = map[string]string{}
	daemons := []string{"haproxy"}
	if st.Balances {
		daemons = append(daemons, "keepalived")
	}
	for _, unit := range daemons {
		wg.Go(func() {
			up, err := system.UnitActive(ctx, h, unit)
			state := facts.StatusText(err)
			if err == nil && !up {
				state = facts.NotActive
			}
			mu.Lock()
			defer mu.Unlock()
			st.Units[unit] = state
		})
	}
	wg.Go(func() {
		v, err := balancer.APIServerBackend.ReadState(ctx, h)
		if err != nil {
			st.BackendErr = facts.StatusText(err)
			return
		}
		st.Backend = &v
	})
	wg.Wait()
}
