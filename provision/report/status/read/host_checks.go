package read

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/check/agreement"
	"github.com/ha-install/ha-install/provision/check/comeback"
	"github.com/ha-install/ha-install/provision/check/drift"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/machine/kubeletflags"
	"github.com/ha-install/ha-install/provision/machine/staticpod"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/look"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/balancer"
)

// round is what the checks of all hosts share.
type round struct {
	session      *session.Session
	logs         *logReader
	configs      *drift.Configs
	looks        *looks
	destinations *destinations
	paths        *paths
}

// hostChecks asks one host everything that needs no API server.
type hostChecks struct {
	*round
	ih inventory.Host
	st *facts.Host

	units        map[string]system.Unit
	kernelBooted time.Time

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

// run sends a worker one command, since workers are many. Any other host gets two: the rest of the
// round waits for a master's records and credentials, and those must be read even if its systemd hangs.
// It calls api once, with a context that has those credentials.
func (c *hostChecks) run(ctx context.Context, probes *masterProbes, api func(context.Context)) {
	st := c.st
	h, err := c.session.Host(c.ih.Name)
	if err != nil {
		st.SSH = err.Error()
		if own, is := errors.AsType[*host.SettingsError](err); is {
			st.BadSSHSettings, st.SSHAddress = strings.TrimPrefix(own.Error(), c.ih.Name+": "), c.ih.Address
		}
		probes.put(c.ih.Name, nil)
		api(ctx)
		return
	}
	c.healthChecks(ctx, h)
	ctx = phase.Reusing(phase.WithReadings(ctx))
	sent, single := time.Now(), c.ih.Role == inventory.RoleWorker
	c.looks.take(ctx, h, func(q *look.Questions) {
		c.noteRecords(ctx, q)
		if single {
			c.noteDaemons(ctx, q)
		}
	})
	c.checks.Go(func() { api(ctx) })
	c.check("its clock and certificates", func() error { return c.probe(ctx, h, sent, probes) })
	c.records(ctx, h)
	if !single {
		c.looks.take(ctx, h, func(q *look.Questions) { c.noteDaemons(ctx, q) })
	}
	c.daemons(ctx, h)
	c.checks.Wait()
	slices.Sort(st.Unchecked)
	c.addUnitRestarts()
}

// healthChecks go through tunnels.
func (c *hostChecks) healthChecks(ctx context.Context, h host.Reader) {
	if c.ih.Role != inventory.RoleLoadBalancer {
		c.checks.Go(func() { c.st.Kubelet = c.logs.state(c.ih, kube.KubeletHealthz(ctx, h)) })
	}
	if c.ih.Role == inventory.RoleControlPlane {
		c.checks.Go(func() { c.st.ControllerManager = c.logs.state(c.ih, kube.ControllerManagerHealthz(ctx, h)) })
		c.checks.Go(func() { c.st.Scheduler = c.logs.state(c.ih, kube.SchedulerReadyz(ctx, h)) })
	}
}

// noteRecords notes the questions of probe and records, and the credentials for the API.
func (c *hostChecks) noteRecords(ctx context.Context, q *look.Questions) {
	_, _ = q.Query(ctx, hostProbeQuery(c.ih.Role)...)
	q.Holder, q.Last = true, [][]string{lastStamp}
	_, _ = gatekeeper.ReadHost(ctx, q, c.ih.Role, c.sharedFiles()...)
	if c.ih.Role == inventory.RoleControlPlane {
		_, _ = certs.ReadDamaged(ctx, q) // it reads admin.conf too
	}
}

func (c *hostChecks) sharedFiles() []string {
	if c.ih.Role != inventory.RoleControlPlane {
		return nil
	}
	return agreement.Files(c.session.Cluster)
}

// records starts the checks that need no daemon.
func (c *hostChecks) records(ctx context.Context, h host.Host) {
	st := c.st
	c.check("whether an operation is running", func() (err error) { st.Held, err = h.Holder(ctx); return err })
	c.check("whether an operation is unfinished", func() (err error) {
		st.Files, err = gatekeeper.ReadHost(ctx, h, c.ih.Role, c.sharedFiles()...)
		st.SharedFiles = agreement.Sums(c.sharedFiles(), st.Files.Seen)
		return err
	})
	if c.ih.Role == inventory.RoleControlPlane {
		c.check("its certificates", func() (err error) { st.Damaged, err = certs.ReadDamaged(ctx, h); return err })
	}
}

// noteDaemons notes the questions of daemons. One that is missing here costs a command on every host.
func (c *hostChecks) noteDaemons(ctx context.Context, q *look.Questions) {
	cluster := c.session.Cluster
	declared.Host{Host: c.ih, Cluster: cluster, Adopted: cluster.IsAdopted()}.NoteInspection(ctx, q)
	_, _ = system.ReadUnits(ctx, q, c.unitNames()...)
	if c.st.Balances || c.st.LocalBalancer {
		_, _ = balancer.APIServerBackend.ReadState(ctx, q)
		for _, vip := range []string{cluster.Spec.LoadBalancer.VIP, cluster.Spec.LoadBalancer.IPv6VIP} {
			if vip != "" {
				_, _ = system.HoldsAddress(ctx, q, vip)
			}
		}
	}
	if c.ih.Role != inventory.RoleLoadBalancer {
		_, _ = probeNode(ctx, q)
		_, _ = declared.ReadLive(ctx, q, cluster)
		_, _ = preflight.NextBoot(ctx, cluster, c.ih, q)
		drift.NoteEdits(q, c.ih)
		q.Files = append(q.Files, endpointKubeconfig(c.ih))
	}
	if c.ih.Role == inventory.RoleControlPlane {
		_, _ = staticpod.Read(ctx, q, c.ih)
		c.noteBackups(ctx, q)
		_, _ = readWatcher(ctx, q, cluster)
		_, _ = unloadedCertificates(ctx, c.ih, q)
	}
	c.noteRenewal(ctx, q)
}

// daemons starts the other checks.
func (c *hostChecks) daemons(ctx context.Context, h host.Reader) {
	st, cluster := c.st, c.session.Cluster
	c.check("what its next boot needs", func() (err error) { st.Gaps, err = declared.InspectAll(ctx, h, cluster, c.ih); return err })
	c.check("its units", func() error { return c.readUnits(ctx, h) })
	if st.Balances || st.LocalBalancer {
		c.checks.Go(func() { readBackend(ctx, h, st) })
		c.vips(ctx, h)
	}
	if c.ih.Role != inventory.RoleLoadBalancer {
		c.check("its disks", func() error {
			p, err := probeNode(ctx, h)
			st.Disks, st.MovedAside = p.disks, p.movedAside
			return err
		})
		c.check("what its next boot would do", func() (err error) { st.BootFaults, err = preflight.NextBoot(ctx, cluster, c.ih, h); return err })
		c.check("its settings", func() (err error) { st.Edits, err = c.configs.OnNode(ctx, h, c.ih); return err })
		c.checks.Go(func() { st.Server = readServer(ctx, h, c.ih) })
		c.check("what its pods need", func() (err error) { st.Live, err = declared.ReadLive(ctx, h, cluster); return err })
		c.check("its kubelet's address", func() (err error) { st.NodeIPIsSet, err = kubeletflags.HasInternalAddress(ctx, h, c.ih); return err })
	}
	if c.ih.Role == inventory.RoleControlPlane {
		c.check("its static pods", func() error { return c.staticPods(ctx, h) })
		c.check("its backups", func() error { return c.backups(ctx, h) })
		c.check("its watcher", func() (err error) { st.Watcher, err = readWatcher(ctx, h, cluster); return err })
		c.check("what its controllers have loaded", func() (err error) { st.Unloaded, err = unloadedCertificates(ctx, c.ih, h); return err })
	}
	c.renewal(ctx, h)
}

func (c *hostChecks) probe(ctx context.Context, h host.Reader, sent time.Time, probes *masterProbes) error {
	st := c.st
	p, err := probeHostSince(ctx, h, c.ih.Role, sent)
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
	st.DamagedForKubelet, st.Memory = p.DamagedForKubelet, p.memory
	c.kernelBooted = p.kernelBooted.Add(-p.offset)
	for _, run := range p.operations {
		st.Operations = append(st.Operations, facts.Span{From: run.From, To: run.To.Add(-p.offset)})
	}
	if len(p.Certificates) > 0 {
		st.Expires = &p.Certificates[0]
	}
	if c.ih.Role == inventory.RoleLoadBalancer {
		st.Disks = p.disks
	}
	return nil
}

// unitNames are in the order of the declaration, so that one systemctl answers both.
func (c *hostChecks) unitNames() (names []string) {
	for _, component := range componentsOf(c.session.Cluster, c.ih) {
		if !component.IsPod() {
			names = append(names, string(component))
		}
	}
	return names
}

// readUnits leaves the kubelet to its health check.
func (c *hostChecks) readUnits(ctx context.Context, h host.Reader) error {
	names := c.unitNames()
	all, err := system.ReadUnits(ctx, h, names...)
	c.units = map[string]system.Unit{}
	for i, u := range all {
		c.units[names[i]] = u
		state := c.logs.state(c.ih, err)
		if err == nil && !u.Active {
			state = facts.NotActive
			c.logs.request(c.ih)
		}
		switch component := diagnose.Component(names[i]); {
		case component == diagnose.Kubelet, component == diagnose.Containerd && (u.Missing || err != nil):
		case component == diagnose.Containerd:
			c.st.Containerd = state
		case c.st.Units == nil:
			c.st.Units = map[string]string{names[i]: state}
		default:
			c.st.Units[names[i]] = state
		}
	}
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
	c.st.Flags, c.st.Keys = m.APIServerFlags(), comeback.KeysOf(m)
	c.st.MemoryLimits = map[string]int64{}
	for name, manifest := range m.Manifests {
		c.st.MemoryLimits[name] = memoryLimit(manifest.Pod.Spec, name)
	}
	for _, file := range m.UnreadFiles() {
		c.st.Outdated = append(c.st.Outdated, "kube-apiserver has not read "+file+" since it changed")
	}
	return nil
}

// isNoAnswer reports whether err means that a host did not answer at all.
func isNoAnswer(err error) bool {
	return errors.As(err, new(*host.UnreachableError)) || errors.Is(err, host.ErrConnectionLost) || errors.Is(err, context.DeadlineExceeded)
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

func readBackend(ctx context.Context, h host.Reader, st *facts.Host) {
	v, err := balancer.APIServerBackend.ReadState(ctx, h)
	if err != nil {
		st.BackendErr = facts.StatusText(err)
		return
	}
	st.Backend = &v
}
