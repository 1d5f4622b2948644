package status

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/balancer"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kubehost"
	"github.com/ha-install/ha-install/provision/quorum"
)

// Host thresholds. Package quorum has the thresholds for etcd.
const (
	certificateWarn   = 30 * 24 * time.Hour
	certificateRefuse = 24 * time.Hour // does not block a renewal
	clockWarn         = 500 * time.Millisecond
	clockRefuse       = 60 * time.Second // blocks a join
	diskWarn          = 0.85
	diskRefuse        = 0.95
)

// Evaluate derives State, Operations, Causes, Problems, Warnings and Thresholds from the
// observed facts. It is deterministic.
func (st *Status) Evaluate() {
	c := evaluation{st: st, problems: []string{}, warnings: append([]string{}, st.Quorum.Warnings...), crossed: append([]quorum.Crossing{}, st.Quorum.Crossed...)}
	masters := 0
	for _, h := range st.Hosts {
		if c.outOfService(h.Name) {
			continue
		}
		c.host(h)
		if h.Role == inventory.RoleControlPlane {
			masters++
		}
	}
	for _, m := range st.Quorum.Members {
		if m.MovedTo != "" {
			c.problem("%s; %s", m.GhostText(), m.MovedRemedy())
		} else if m.Ghost {
			c.problem("etcd member %s (%s) is on no host of the inventory", m.ID, m.Name)
		}
		if !m.Healthy && slices.ContainsFunc(st.Hosts, func(h HostStatus) bool { return h.Name == m.Host && h.EtcdDataGone }) {
			c.problem("%s: its etcd data is missing from %s: put it back, or run ha-install replace INVENTORY %s",
				m.Host, kubehost.EtcdDir, m.Host)
		}
	}
	c.alarms()
	c.clocks()
	if st.LinkRoundTrip > 0 {
		c.warnings = append(c.warnings, fmt.Sprintf("the link from this machine is slow: a round trip takes %s; this is no fault of the cluster", st.LinkRoundTrip.Duration()))
	}
	c.localBalancers()
	c.endpoint(masters)
	c.zones()
	if st.DNS != nil {
		c.problems, c.warnings = append(c.problems, st.DNS.Problems()...), append(c.warnings, st.DNS.Warnings()...)
	}
	if st.plugin != nil {
		c.problem("%s", st.plugin.Text)
	}
	c.declaration()
	c.backups()
	c.renewals()
	c.unfinished()
	c.cordons()
	if st.LeaderErr != "" {
		c.problem("leaders: %s", st.LeaderErr)
	}
	c.extensions()
	c.addons()
	if st.noRoomForPods {
		c.warn("no Node accepts ordinary pods, so they stay Pending; add a worker, or give the masters the line \"taints: []\" in the inventory, and run %s", applyCommand)
	}
	if len(st.unlisted) > 0 {
		c.warn("the cluster has Nodes that the inventory lacks, and they were not checked: %s", st.unlisted)
	}
	st.Causes = withLongerTimeout(c.causes(), st.limit)
	st.Problems, st.Warnings, st.Thresholds = c.problems, c.warnings, c.crossed
	st.Operations = c.operations()
	if st.State = st.Quorum.State; st.State == quorum.Pass && len(st.Problems) > 0 {
		st.State = quorum.Degraded
	}
}

func (c *evaluation) alarms() {
	for _, a := range c.st.Quorum.Alarms {
		c.problem("etcd: %s alarm of member %s%s", a.Kind, a.Member, quorum.AlarmRemedy(a.Kind))
	}
}

func (c *evaluation) host(h HostStatus) {
	if h.SSH != OK {
		if strings.HasPrefix(h.SSH, h.Name+": ") {
			c.problem("%s", h.SSH)
		} else {
			c.problem("%s: %s", h.Name, h.SSH)
		}
		return
	}
	for _, part := range []struct{ name, state, good string }{
		{"apiserver", h.APIServer, OK}, {"controller-manager", h.ControllerManager, OK}, {"scheduler", h.Scheduler, OK},
		{"containerd", h.Containerd, OK}, {"kubelet", h.Kubelet, OK}, {"node", h.Node, nodeReady}, {"network policy pod", h.NetworkPolicy, OK},
		{"kube-proxy", h.KubeProxy, OK},
	} {
		if part.state != "" && part.state != part.good {
			c.problem("%s: %s: %s", h.Name, part.name, part.state)
		}
	}
	for _, component := range slices.Sorted(maps.Keys(h.Pods)) {
		// A restart makes new mirror pods, and the kubelet takes seconds to give them a status.
		if state := h.Pods[component]; !kube.PodReadyOrStarting(state) && (state != "pending" || !h.componentsRun) {
			c.problem("%s: %s: %s", h.Name, component, state)
		}
	}
	for _, unit := range slices.Sorted(maps.Keys(h.Units)) {
		if h.Units[unit] != OK {
			c.problem("%s: %s: %s", h.Name, unit, h.Units[unit])
		}
	}
	for _, process := range h.unloaded {
		c.warn("%s: %s has not loaded its new certificate, and stops working when the old one expires; run ha-install certs renew INVENTORY", h.Name, process)
	}
	c.checkBackend(h)
	c.certificates(h)
	c.damagedCertificates(h)
	c.disks(h)
	c.node(h)
	for _, file := range h.StrayManifests {
		c.problem("%s: %s defines a static pod a second time", h.Name, file)
	}
	for _, text := range h.outdated {
		c.warn("%s: %s; if that lasts, run ha-install upgrade INVENTORY", h.Name, text)
	}
	for _, text := range h.Unchecked {
		c.problem("%s: could not check %s", h.Name, text)
	}
	if h.logs.err != nil {
		c.warn("%s: could not read its logs, which may name the cause: %s", h.Name, statusText(h.logs.err))
	}
}

func (c *evaluation) disks(h HostStatus) {
	cross := func(what string, used float64, text string) {
		if used >= diskWarn {
			c.addCrossing(quorum.Crossing{
				Subject: h.Name, What: what, Value: used, Unit: "ratio", Warn: diskWarn, Refuse: diskRefuse, Refuses: used >= diskRefuse, Text: h.Name + ": " + text,
			})
		}
	}
	for _, d := range h.Disks {
		cross("disk "+d.Path, d.Used, diskText(d))
		cross("inodes "+d.Path, d.InodesUsed, inodesText(d))
		if d.ReadOnly {
			c.problem("%s: the file system of %s is read-only", h.Name, d.Path)
		}
	}
}

func diskText(d Disk) string {
	return fmt.Sprintf("the file system of %s is %.0f %% full", d.Path, d.Used*100)
}

func inodesText(d Disk) string {
	return fmt.Sprintf("the file system of %s has used %.0f %% of its inodes", d.Path, d.InodesUsed*100)
}

// renewable reports whether a certificate can be renewed. CA certificates cannot.
func renewable(file string) bool { return !strings.HasSuffix(file, "ca.crt") }

// certificates warns once per host about certificates that expire soon.
func (c *evaluation) certificates(h HostStatus) {
	first := h.Expires
	if first == nil || first.NotAfter.Sub(c.st.At) >= certificateWarn {
		return
	}
	left := first.NotAfter.Sub(c.st.At)
	x := quorum.Crossing{
		Subject: h.Name, What: "certificate " + first.File, Value: left.Seconds(), Unit: "seconds",
		Warn: certificateWarn.Seconds(), Refuse: certificateRefuse.Seconds(), Refuses: left < certificateRefuse,
		Text: expiryText(h, c.st.At),
	}
	if renewable(first.File) {
		x.Text += ": run " + renewCommand.String()
	}
	if x.Refuses {
		c.expiring = append(c.expiring, h)
	}
	c.addCrossing(x)
}

func expiryText(h HostStatus, now time.Time) string {
	var soon []string
	for _, e := range h.Certificates {
		if e.NotAfter.Sub(now) < certificateWarn {
			soon = append(soon, path.Base(e.File))
		}
	}
	verb := "expires"
	if !h.Expires.NotAfter.After(now) {
		verb = "expired"
	}
	text := fmt.Sprintf("%s: certificate %s %s at %s", h.Name, h.Expires.File, verb, h.Expires.NotAfter.UTC().Format(time.DateTime))
	if len(soon) > 1 {
		text += fmt.Sprintf(" (%d within 30 days: %s)", len(soon), strings.Join(soon, ", "))
	}
	return text
}

// clocks compares the hosts' clocks with this machine's. If the hosts agree with each
// other, it blames this machine.
func (c *evaluation) clocks() {
	var low, high, sure time.Duration
	seen, off := 0, 0
	for _, h := range c.st.Hosts {
		if h.Clock == nil {
			continue
		}
		o := h.Clock.Offset.Duration()
		if seen == 0 {
			low, high = o, o
		}
		low, high, sure = min(low, o), max(high, o), max(sure, h.Clock.minOffset())
		if seen++; h.Clock.minOffset() > clockWarn {
			off++
		}
	}
	if off == 0 {
		return
	}
	if off == seen && seen > 1 && high-low < clockWarn {
		c.addCrossing(clockCrossing("operator", sure, false, fmt.Sprintf("the hosts' clocks agree with each other and are %+.3f s from this machine's: set this machine's clock",
			low.Seconds())))
		return
	}
	for _, h := range c.st.Hosts {
		if h.Clock != nil && h.Clock.minOffset() > clockWarn {
			c.addCrossing(clockCrossing(h.Name, h.Clock.minOffset(), h.Clock.minOffset() > clockRefuse, fmt.Sprintf("%s: its clock is %s from this machine's", h.Name, h.Clock)))
		}
	}
}

const clockOffset = "clock offset"

func clockCrossing(who string, off time.Duration, refuses bool, text string) quorum.Crossing {
	return quorum.Crossing{Subject: who, What: clockOffset, Value: off.Seconds(), Unit: "seconds",
		Warn: clockWarn.Seconds(), Refuse: clockRefuse.Seconds(), Refuses: refuses, Text: text}
}

func (c *evaluation) endpoint(masters int) {
	e := c.st.Endpoint
	if e.Err != "" {
		c.problem("endpoint %s: %s", e.Address, e.Err)
	} else if n := len(e.Backends); n < masters {
		c.problem("endpoint %s: %d of %d masters answer there: %s", e.Address, n, masters, strings.Join(e.Backends, ", "))
	}
	for _, v := range e.From {
		switch {
		case e.Err != "": // reported above
		case v.Err != "":
			c.problem("endpoint %s from %s: %s", e.Address, v.Host, v.Err)
		case len(v.Backends) < len(e.Backends):
			c.warnings = append(c.warnings, fmt.Sprintf("endpoint %s from %s: only %s answered", e.Address, v.Host, strings.Join(v.Backends, ", ")))
		}
	}
	if o := e.Operator; o != nil && o.Err != "" && len(o.Backends) == 0 {
		c.warnings = append(c.warnings, fmt.Sprintf("endpoint %s from this machine: %s", e.Address, o.Err))
	}
	var holders []string
	for _, h := range c.st.Hosts {
		if h.HoldsVIP {
			holders = append(holders, h.Name)
		}
	}
	if len(holders) > 1 {
		c.problem("%s", balancer.SplitVIPMessage(holders))
	}
	for _, cause := range c.ipv6VIPCauses() {
		c.problem("%s", cause.Text)
	}
}

// operations returns which etcd operations are allowed. A certificate about to expire
// blocks all of them except snapshots and the removal of dead members.
func (c *evaluation) operations() []quorum.Decision {
	decisions := quorum.Projections(c.st.Quorum)
	for _, h := range c.expiring {
		for i := range decisions {
			d := &decisions[i]
			if d.Allowed && d.Op.Kind != quorum.OpSnapshot && d.Op.Kind != quorum.OpRemoveDead {
				d.Allowed, d.Reason = false, expiryText(h, c.st.At)
				if d.Run = "replace the CA set manually first"; renewable(h.Expires.File) {
					d.Run = "renew the certificates first: ha-install certs renew INVENTORY"
				}
			}
		}
	}
	return decisions
}
