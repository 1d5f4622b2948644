package judge

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/step/balancer"
)

// Host thresholds. Package quorum has the thresholds for etcd.
const (
	certificateWarn   = 30 * 24 * time.Hour
	certificateAlarm  = 7 * 24 * time.Hour // a problem, which blocks nothing
	certificateRefuse = 24 * time.Hour     // does not block a renewal
	clockWarn         = 500 * time.Millisecond
	clockRefuse       = 60 * time.Second // blocks a join
	diskWarn          = 0.85
	DiskRefuse        = 0.95
)

// Cluster judges the facts. It is deterministic.
func Cluster(st *facts.Cluster) Verdict {
	c := evaluation{st: st, harms: map[string]harm{}}
	c.Problems = []string{}
	c.Warnings = append([]string{}, st.Quorum.Warnings...)
	c.Crossed = append([]quorum.Crossing{}, st.Quorum.Crossed...)
	masters := 0
	for _, h := range st.Hosts {
		if c.st.OutOfService(h.Name) {
			continue
		}
		c.host(h)
		if h.Role == inventory.RoleControlPlane {
			masters++
		}
	}
	c.members()
	c.alarms()
	c.risking(losesData, c.etcdVersions)
	c.clocks()
	c.risking(onlySlow, c.slowLink)
	c.localBalancers()
	c.endpoint(masters)
	c.risking(endsInOutage, c.zones)
	if st.DNS != nil {
		c.Problems, c.Warnings = append(c.Problems, st.DNS.Problems()...), append(c.Warnings, st.DNS.Warnings()...)
	}
	if st.Plugin != nil {
		c.problem("%s", st.Plugin.Text)
	}
	if st.Unenforced != nil {
		c.problem("%s", st.Unenforced.Text)
	}
	c.restarts()
	c.declaration()
	c.decay()
	c.risking(losesData, c.backups)
	c.risking(endsInOutage, c.renewals)
	c.unfinished()
	c.missedVIP()
	c.cordons()
	if st.LeaderErr != "" {
		c.problem("leaders: %s", st.LeaderErr)
	}
	c.extensions()
	c.addons()
	if st.NoRoomForPods {
		c.warn("no Node accepts ordinary pods, so they stay Pending; add a worker, or give the masters the line \"taints: []\" in the inventory, and run %s", facts.Apply)
	}
	if len(st.Unlisted) > 0 {
		c.warn("the cluster has Nodes that the inventory lacks, and they were not checked: %s", st.Unlisted)
	}
	c.orderWarnings()
	c.Operations = c.operations()
	c.State = st.Quorum.State
	if c.State == quorum.Pass && len(c.Problems) > 0 {
		c.State = quorum.Degraded
	}
	return c.Verdict
}

func (c *evaluation) slowLink() {
	if trip := c.st.LinkRoundTrip; trip > 0 {
		c.warn("the link from this machine is slow: a round trip takes %s; this is no fault of the cluster", trip.Duration())
	}
}

func (c *evaluation) members() {
	for _, m := range c.st.Quorum.Members {
		if m.MovedTo != "" {
			c.problem("%s; %s", m.GhostText(), m.MovedRemedy())
		} else if m.Ghost {
			c.problem("etcd member %s (%s) is on no host of the inventory", m.ID, m.Name)
		}
		if !m.Healthy && slices.ContainsFunc(c.st.Hosts, func(h facts.Host) bool { return h.Name == m.Host && h.EtcdDataGone }) {
			c.problem("%s: its etcd data is missing from %s: put it back, or run ha-install replace INVENTORY %s",
				m.Host, kubehost.EtcdDir, m.Host)
		}
	}
}

func (c *evaluation) alarms() {
	for _, a := range c.st.Quorum.Alarms {
		c.problem("etcd: %s alarm of member %s%s", a.Kind, a.Member, quorum.AlarmRemedy(a.Kind))
	}
}

func (c *evaluation) host(h facts.Host) {
	if h.SSH != facts.OK {
		if strings.HasPrefix(h.SSH, h.Name+": ") {
			c.problem("%s", h.SSH)
		} else {
			c.problem("%s: %s", h.Name, h.SSH)
		}
		return
	}
	for _, part := range []struct{ name, state, good string }{
		{"apiserver", h.APIServer, facts.OK}, {"controller-manager", h.ControllerManager, facts.OK}, {"scheduler", h.Scheduler, facts.OK},
		{"containerd", h.Containerd, facts.OK}, {"kubelet", h.Kubelet, facts.OK}, {"node", h.Node, facts.NodeReady}, {"network policy pod", h.NetworkPolicy, facts.OK},
		{"kube-proxy", h.KubeProxy, facts.OK},
	} {
		if part.state != "" && part.state != part.good {
			c.problem("%s: %s: %s", h.Name, part.name, part.state)
		}
	}
	for _, component := range slices.Sorted(maps.Keys(h.Pods)) {
		// A restart makes new mirror pods, and the kubelet takes seconds to give them a status.
		if state := h.Pods[component]; !kube.PodReadyOrStarting(state) && (state != "pending" || !h.ComponentsRun) {
			c.problem("%s: %s: %s", h.Name, component, state)
		}
	}
	for _, unit := range slices.Sorted(maps.Keys(h.Units)) {
		if h.Units[unit] != facts.OK {
			c.problem("%s: %s: %s", h.Name, unit, h.Units[unit])
		}
	}
	c.checkBackend(h)
	c.certificates(h)
	c.damagedCertificates(h)
	c.disks(h)
	c.risking(endsInOutage, func() { c.upkeep(h) })
	c.node(h)
	for _, file := range h.StrayManifests {
		c.problem("%s: %s defines a static pod a second time", h.Name, file)
	}
	for _, text := range h.Outdated {
		c.warn("%s: %s; if that lasts, run ha-install apply INVENTORY", h.Name, text)
	}
	for _, text := range h.Unchecked {
		c.problem("%s: could not check %s", h.Name, text)
	}
	if h.Logs.Err != nil {
		c.warn("%s: could not read its logs, which may name the cause: %s", h.Name, facts.StatusText(h.Logs.Err))
	}
}

// upkeep warns of what keeps a host working, and tells if it does not.
func (c *evaluation) upkeep(h facts.Host) {
	for _, process := range h.Unloaded {
		c.warn("%s: %s has not loaded its new certificate, and stops working when the old one expires; run ha-install certs renew INVENTORY", h.Name, process)
	}
	c.spaceForRepairs(h)
	c.defragmentation(h)
	c.watcher(h)
}

func (c *evaluation) disks(h facts.Host) {
	cross := func(what string, used float64, text string) {
		if used >= diskWarn {
			c.addCrossing(quorum.Crossing{
				Subject: h.Name, What: what, Value: used, Unit: "ratio", Warn: diskWarn, Refuse: DiskRefuse, Refuses: used >= DiskRefuse, Text: h.Name + ": " + text,
			})
		}
	}
	for _, d := range h.Disks {
		cross("disk "+d.Path, d.Used, DiskText(d))
		cross("inodes "+d.Path, d.InodesUsed, InodesText(d))
		if d.ReadOnly {
			c.problem("%s: the file system of %s is read-only", h.Name, d.Path)
		}
	}
}

// DiskText says how full a file system is.
func DiskText(d facts.Disk) string {
	return fmt.Sprintf("the file system of %s is %.0f %% full", d.Path, d.Used*100)
}

// InodesText says how many of its inodes a file system has used.
func InodesText(d facts.Disk) string {
	return fmt.Sprintf("the file system of %s has used %.0f %% of its inodes", d.Path, d.InodesUsed*100)
}

// certificates warns once per host about certificates that expire soon.
func (c *evaluation) certificates(h facts.Host) {
	first := h.Expires
	if first == nil || first.NotAfter.Sub(c.st.At) >= certificateWarn {
		return
	}
	left := first.NotAfter.Sub(c.st.At)
	x := quorum.Crossing{
		Subject: h.Name, What: "certificate " + first.File, Value: left.Seconds(), Unit: "seconds",
		Warn: certificateWarn.Seconds(), Refuse: certificateRefuse.Seconds(), Refuses: left < certificateRefuse,
		Text: ExpiryText(h, c.st.At),
	}
	if facts.Renewable(first.File) {
		x.Text += ": run " + facts.Renew.String()
	}
	// A short-lived certificate is always near its end, and a kubelet renews its own in the last tenth at the latest.
	if alarm := min(certificateAlarm, first.NotAfter.Sub(first.NotBefore)/20); !x.Refuses && left >= alarm {
		c.addCrossing(x)
		return
	}
	c.Expiring, c.Crossed = append(c.Expiring, h), append(c.Crossed, x)
	c.problem("%s", x.Text)
}

// ExpiryText says when the first certificate of a host expires.
func ExpiryText(h facts.Host, now time.Time) string {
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
		low, high, sure = min(low, o), max(high, o), max(sure, h.Clock.MinOffset())
		if seen++; h.Clock.MinOffset() > clockWarn {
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
		if h.Clock != nil && h.Clock.MinOffset() > clockWarn {
			c.addCrossing(clockCrossing(h.Name, h.Clock.MinOffset(), h.Clock.MinOffset() > clockRefuse, fmt.Sprintf("%s: its clock is %s from this machine's", h.Name, h.Clock)))
		}
	}
}

// ClockOffset names the threshold of a clock.
const ClockOffset = "clock offset"

func clockCrossing(who string, off time.Duration, refuses bool, text string) quorum.Crossing {
	return quorum.Crossing{Subject: who, What: ClockOffset, Value: off.Seconds(), Unit: "seconds",
		Warn: clockWarn.Seconds(), Refuse: clockRefuse.Seconds(), Refuses: refuses, Text: text}
}

func (c *evaluation) endpoint(masters int) {
	e := c.st.Endpoint
	if e.Err != "" {
		c.problem("endpoint %s: %s", e.Address, e.Err)
	} else if n := len(e.Backends); n < masters && !c.st.FromMaster {
		c.problem("endpoint %s: %d of %d masters answer there: %s", e.Address, n, masters, strings.Join(e.Backends, ", "))
	}
	for _, v := range e.From {
		switch {
		case e.Err != "": // reported above
		case v.Err != "":
			c.problem("endpoint %s from %s: %s", e.Address, v.Host, v.Err)
		case len(v.Backends) < len(e.Backends):
			c.Warnings = append(c.Warnings, fmt.Sprintf("endpoint %s from %s: only %s answered", e.Address, v.Host, strings.Join(v.Backends, ", ")))
		}
	}
	if o := e.Operator; o != nil && o.Err != "" && len(o.Backends) == 0 {
		c.Warnings = append(c.Warnings, fmt.Sprintf("endpoint %s from this machine: %s", e.Address, o.Err))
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
	for _, h := range c.st.Hosts {
		if text := OneVIPText(h); text != "" {
			c.problem("%s", text)
		}
	}
}

// OneVIPText describes a balancer that holds only one of the two VIPs. It is "" for any other host.
func OneVIPText(h facts.Host) string {
	switch {
	case h.HoldsIPv6VIP == nil || *h.HoldsIPv6VIP == h.HoldsVIP:
		return ""
	case h.HoldsVIP:
		return h.Name + " holds the VIP, but not the ipv6VIP"
	}
	return h.Name + " holds the ipv6VIP, but not the VIP"
}

// operations returns which etcd operations are allowed. A certificate about to expire
// blocks all of them except snapshots and the removal of dead members.
func (c *evaluation) operations() []quorum.Decision {
	decisions := withSnapshot(quorum.Projections(c.st.Quorum), c.st.Quorum)
	for _, h := range c.Expiring {
		if h.Expires.NotAfter.Sub(c.st.At) >= certificateRefuse {
			continue
		}
		for i := range decisions {
			d := &decisions[i]
			if d.Allowed && d.Op.Kind != quorum.OpSnapshot && d.Op.Kind != quorum.OpRemoveDead {
				d.Allowed, d.Reason = false, ExpiryText(h, c.st.At)
				if d.Run = "replace the CA set manually first"; facts.Renewable(h.Expires.File) {
					d.Run = "renew the certificates first: ha-install certs renew INVENTORY"
				}
			}
		}
	}
	return decisions
}
