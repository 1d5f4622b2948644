package advise

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/machine/haproxy"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/report/status/judge"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
)

// Causes explains the problems of a verdict, the likeliest first.
func Causes(st *facts.Cluster, v judge.Verdict) []facts.Cause {
	c := diagnosis{st, v}
	return facts.WithLongerTimeout(c.withLostQuorum(c.causes()), st.Limit)
}

// diagnosis finds the causes in a cluster.
type diagnosis struct {
	st      *facts.Cluster
	verdict judge.Verdict
}

// causes orders all causes. Whatever stands earlier can bring about
// what stands later, but not the other way round.
func (c *diagnosis) causes() []facts.Cause {
	if len(c.verdict.Problems) == 0 && c.st.Quorum.State == quorum.Pass {
		return []facts.Cause{}
	}
	own := c.ownSettingsCauses()
	tried := func(h facts.Host) bool { return h.Role == inventory.RoleControlPlane && h.BadSSHSettings == "" }
	if len(own) > 0 && !slices.ContainsFunc(c.st.Hosts, tried) { // nothing is known of the cluster
		return own
	}
	all := slices.Concat(
		own,
		c.accessCauses(),
		c.storageCauses(),
		c.oddFileCauses(),
		c.masterCauses(),
		c.hostCauses(inventory.RoleLoadBalancer),
		c.staleBalancerCauses(),
		c.hostCauses(inventory.RoleWorker),
		c.formerEndpointCauses(),
		c.nodeCauses(),
	)
	if len(c.st.Running) == 0 {
		all = awayFirst(c.mendFirst(rebootLast(all)))
	}
	sure := slices.DeleteFunc(slices.Clone(all), func(c facts.Cause) bool { return c.Vague })
	vague := slices.DeleteFunc(all, func(c facts.Cause) bool { return !c.Vague })
	if len(sure) == 0 { // the network's symptoms follow from nearly any other fault
		sure = c.networkCauses()
	}
	sure = c.spaceFirst(c.withPlannedWork(sure))
	if len(sure)+len(vague) == 0 {
		sure = c.podNetworkCauses()
	}
	if len(sure)+len(vague) == 0 {
		sure = c.redundancyCauses()
	}
	if len(sure)+len(vague) == 0 && c.st.Quorum.State == quorum.NoQuorum { // every member runs, and yet no majority forms
		sure = []facts.Cause{c.splitCause()}
	}
	if len(vague) == 0 {
		sure = c.splitBeforeUpgrade(sure)
	}
	return slices.Concat([]facts.Cause{}, c.inventoryCauses(), sure, c.cordonCauses(), c.oddProcessCauses(),
		c.extensionCauses(), c.callCauses(), vague, c.stallCauses(),
		c.uncheckedCauses(), c.backupCauses(), c.policyCauses())
}

// splitBeforeUpgrade puts members that form no majority before an interrupted upgrade, which needs quorum. Masters that
// return to a disk from before a recovery and an upgrade show both.
func (c *diagnosis) splitBeforeUpgrade(causes []facts.Cause) []facts.Cause {
	onlyUpgrade := len(causes) == 1 && causes[0].Kind == "operation-unfinished" && c.st.Found.Has(gatekeeper.Upgrade)
	if !onlyUpgrade || c.st.Quorum.State != quorum.NoQuorum || c.st.Found.Has(gatekeeper.Restore) {
		return causes
	}
	if split := c.splitCause(); split.Fixes {
		return append([]facts.Cause{split}, causes...)
	}
	return causes
}

// accessCauses precede those whose commands need the API.
func (c *diagnosis) accessCauses() []facts.Cause {
	i := slices.IndexFunc(c.st.Hosts, func(h facts.Host) bool { return h.APIServer == facts.OK })
	if !c.st.LockedOut || i < 0 {
		return nil
	}
	return []facts.Cause{facts.Cause{Kind: "locked-out", Host: c.st.Hosts[i].Name, Text: gatekeeper.LockedOutText}.
		FixedBy(advice.New(gatekeeper.LockedOutCommand)).OnHost().Noting(gatekeeper.LockedOutNote)}
}

// needThreeMasters are the interrupted operations that cannot go on with two.
var needThreeMasters = []gatekeeper.State{gatekeeper.Upgrade, gatekeeper.CAFinish, gatekeeper.AddIPv6, gatekeeper.Reboot}

// masterCauses begin with the runs of ha-install, which stop components on purpose.
func (c *diagnosis) masterCauses() (all []facts.Cause) {
	for _, r := range c.st.Running {
		all = append(all, facts.Cause{Kind: "operation-running", Text: "an operation is running: " + r.Holder.String()}.
			ShownBy(advice.New("ha-install history INVENTORY"), "Wait until it ends. It may have stopped components on purpose."))
	}
	masters := slices.Concat(c.memberCauses(), c.lostFirst(c.hostCauses(inventory.RoleControlPlane)))
	switch {
	case len(all) > 0:
		return append(all, masters...)
	case c.lacksMaster(masters):
		return c.beforeInterrupted(masters)
	case len(masters) == 0 && c.st.Quorum.Voters == 2 && slices.ContainsFunc(needThreeMasters, c.st.Found.Has):
		return append(c.redundancyCauses(), c.interruptedCause()...)
	}
	return append(c.interruptedCause(), masters...)
}

// rebootLast puts what another verb repairs before an interrupted reboot, whose gates would stop at it.
func rebootLast(causes []facts.Cause) []facts.Cause {
	at := slices.IndexFunc(causes, func(c facts.Cause) bool { return c.Command.Like(advice.Reboot()) })
	byOtherVerb := func(c facts.Cause) bool {
		return c.Fixes && c.RunOn == "" && !c.Vague && !c.Command.Like(advice.Reboot())
	}
	if at < 0 || !slices.ContainsFunc(causes, byOtherVerb) {
		return causes
	}
	return slices.Concat(causes[:at], causes[at+1:], causes[at:at+1])
}

// mendFirst puts a full etcd and the hosts that lack a program or a file before an interrupted operation, which would stop
// at them. The operations that bring the cluster back finish without such a host, and apply waits for them.
func (c *diagnosis) mendFirst(causes []facts.Cause) []facts.Cause {
	at := slices.IndexFunc(causes, func(c facts.Cause) bool { return c.Kind == "operation-unfinished" })
	repairs := []gatekeeper.State{gatekeeper.AddressChange, gatekeeper.Restore, gatekeeper.Reset}
	if c.st.Quorum.State.HasQuorum() && c.mostMastersCanStart(causes) { // start needs them
		repairs = append(repairs, gatekeeper.Shutdown)
	}
	if at < 0 || slices.ContainsFunc(repairs, c.st.Found.Has) {
		return causes
	}
	slices.SortStableFunc(causes[at:], func(a, b facts.Cause) int { return c.urgency(b) - c.urgency(a) })
	return causes
}

// mostMastersCanStart reports whether more than half of the inventory's masters have joined, and have their
// programs and files. etcd's quorum does not show that, because a member outlives its kubelet.
func (c *diagnosis) mostMastersCanStart(causes []facts.Cause) bool {
	masters, sound := 0, 0
	for _, h := range c.st.Hosts {
		if h.Role != inventory.RoleControlPlane {
			continue
		}
		masters++
		lacks := func(cause facts.Cause) bool { return cause.Host == h.Name && c.urgency(cause) == lacksSoftware }
		if m, _ := c.st.Member(h.Name); m.Role == quorum.Voter && !slices.ContainsFunc(causes, lacks) {
			sound++
		}
	}
	return 2*sound > masters
}

// The urgencies of causes.
const (
	lacksRuntime = iota + 1
	lacksSoftware
	lacksSpace
)

// urgency is above 0 for the causes that no interrupted operation repairs by itself.
func (c *diagnosis) urgency(cause facts.Cause) int {
	daemons := []diagnose.Component{diagnose.Kubelet, diagnose.Containerd}
	if !c.st.Found.Has(gatekeeper.EndpointChange) { // which sets the balancers up itself
		daemons = append(daemons, diagnose.HAProxy)
	}
	isDaemon := slices.Contains(daemons, diagnose.Component(cause.Component))
	lacksFile := cause.Kind == "not-installed" || cause.Kind == string(diagnose.BadConfig) ||
		cause.Kind == "backend" ||
		cause.Kind == "stopped" && cause.Component == string(diagnose.HAProxy) // which is left to apply only if it lacks something
	switch {
	case cause.Kind == "etcd-quota":
		return lacksSpace
	case cause.Kind == string(diagnose.MissingProgram), isDaemon && lacksFile && cause.Command == facts.Apply:
		return lacksSoftware
	case cause.Kind == "stopped" && cause.Component == string(diagnose.Containerd): // no operation stops it for long
		return lacksRuntime
	case cause.Kind == "stopped" && cause.Component == string(diagnose.Kubelet) && c.st.Found.Has(gatekeeper.Reboot): // it would refuse
		return lacksRuntime
	}
	return 0
}

// spaceFirst puts a full etcd before all else, as long as enough members run to free it. Every other repair needs writes.
func (c *diagnosis) spaceFirst(causes []facts.Cause) []facts.Cause {
	at := slices.IndexFunc(causes, func(c facts.Cause) bool { return c.Kind == "etcd-quota" })
	rebuilds := c.st.Found.Has(gatekeeper.Restore) || c.st.Found.Has(gatekeeper.Reset)
	if at < 0 || rebuilds || len(c.st.Running) > 0 || !c.hasQuorumButForAlarms() {
		return causes
	}
	return slices.Concat(causes[at:at+1], causes[:at], causes[at+1:])
}

func (c *diagnosis) hasQuorumButForAlarms() bool {
	voting := 0
	for _, m := range c.st.Quorum.Members {
		if m.Role == quorum.Voter && (m.Healthy || m.State == quorum.MemberAlarm) {
			voting++
		}
	}
	return voting >= c.st.Quorum.Quorum
}

// awayFirst puts the hosts that do not answer before the first cause whose command would need them.
func awayFirst(causes []facts.Cause) []facts.Cause {
	at := slices.IndexFunc(causes, func(c facts.Cause) bool { return c.Fixes && c.RunOn == "" })
	if at < 0 {
		return causes
	}
	rank := map[string]int{"host-unreachable": -1}
	slices.SortStableFunc(causes[at:], func(a, b facts.Cause) int { return rank[a.Kind] - rank[b.Kind] })
	return causes
}

// lostFirst puts the masters that do not answer, then those without usable data, and then the other dead voters first.
// The commands for the rest need them.
func (c *diagnosis) lostFirst(causes []facts.Cause) []facts.Cause {
	rank := func(cause facts.Cause) int {
		switch m, _ := c.st.Member(cause.Host); {
		case cause.Kind == "host-unreachable":
			return -3
		case cause.Kind == "data-missing", cause.Fixes && cause.Command.Like(advice.Replace(cause.Host)):
			return -2
		case m.Role == quorum.Voter && m.State == quorum.MemberDead:
			return -1
		}
		return 0
	}
	slices.SortStableFunc(causes, func(a, b facts.Cause) int { return rank(a) - rank(b) })
	return causes
}

// memberCauses are what etcd says of itself.
func (c *diagnosis) memberCauses() (all []facts.Cause) {
	v := c.st.Quorum
	if c.hasAlarm(quorum.KindNoSpace) {
		all = append(all, facts.Cause{Kind: "etcd-quota", Component: "etcd", Text: "etcd's database has reached its quota, so the cluster accepts no writes"}.
			FixedBy(advice.New("ha-install etcd alarms disarm INVENTORY")))
	}
	for _, m := range v.Members {
		cause := facts.Cause{Host: m.Host, Component: "etcd"}
		corrupt := slices.Contains(v.Alarms, quorum.Alarm{Member: m.ID, Kind: quorum.KindCorrupt})
		switch {
		case m.MovedTo != "" && slices.ContainsFunc(c.st.Hosts, func(h facts.Host) bool { return h.Name == m.Name && (h.SSH != facts.OK || h.IsBare()) }) && !m.Healthy: // the host's own cause leads on
		case m.Ghost:
			cause.Kind, cause.Text = "member-unlisted", m.GhostText()
			all = append(all, cause.Running(advice.New("ha-install etcd members INVENTORY")).Advising(ghostAdvice(m)))
		case m.Host != "" && (corrupt || m.State == quorum.MemberDiverged) && v.State != quorum.Split:
			cause.Kind, cause.Text = "member-diverged", m.Host+": etcd's data differs from that of the other members"
			all = append(all, cause.FixedBy(advice.Replace(m.Host)).Noting("Stop its etcd first. Then clear a CORRUPT alarm with etcdctl alarm disarm, on another master."))
		}
	}
	if v.State == quorum.Split {
		all = append(all, c.splitCause())
	}
	return all
}

func ghostAdvice(m quorum.Member) advice.Text {
	switch {
	case m.MovedTo == "":
		return advice.Say("Add its host to the inventory. To drop the host, then run: ").Run(advice.New("ha-install remove INVENTORY HOST"))
	case m.Healthy:
		return advice.Say("To fix it, " + m.MovedRemedy() + ".")
	}
	return advice.Say("To fix it, give the host its old address again, with a DHCP reservation, or run ").Run(facts.Addresses).Say(".")
}

// redundancyCauses explain a cluster that is degraded although all its members work.
func (c *diagnosis) redundancyCauses() []facts.Cause {
	if v := c.st.Quorum; v.State != quorum.Degraded || v.Voters > 2 || v.Healthy < v.Voters {
		return nil
	}
	return []facts.Cause{facts.Cause{Kind: "too-few-masters", Component: "etcd", Text: "etcd can lose no member with fewer than three"}.
		FixedBy(facts.Apply).Noting("First add hosts with role control-plane to the inventory, so that it has three.")}
}

// splitCause tells members that missed a recovery by the note that only the others have, and those that
// missed a rotation by their CAs.
func (c *diagnosis) splitCause() facts.Cause {
	cause := facts.Cause{Kind: "split", Component: "etcd", Text: "etcd's members disagree: " + strings.Join(c.st.Quorum.Reasons, "; ")}
	var rebuilt, missed bool
	for _, h := range c.st.Hosts {
		if h.Role == inventory.RoleControlPlane && h.SSH == facts.OK {
			done := h.Files.Note != nil && h.Files.Note.Done
			rebuilt, missed = rebuilt || done, missed || !done
		}
	}
	if rebuilt && missed {
		return cause.FixedBy(facts.Recover).Noting("Control plane nodes have come back with their data from before a recovery. recover cleans and joins them.")
	}
	if foreign := c.foreignMasters(); len(foreign) > 0 {
		return foreignCause(foreign)
	}
	if behind := c.st.Found.MissedRotation; len(behind) > 0 && c.st.Quorum.State == quorum.NoQuorum {
		return cause.FixedBy(facts.Recover).Noting("The cluster has replaced the CAs of " + strings.Join(behind, ", ") + ". recover goes on without them.")
	}
	return cause.ShownBy(facts.PlanRecover, "If control plane nodes came back after a recovery, run recover again. Otherwise replace the member that differs.")
}

func (c *diagnosis) hasAlarm(kind string) bool {
	return slices.ContainsFunc(c.st.Quorum.Alarms, func(a quorum.Alarm) bool { return a.Kind == kind })
}

// nodeCauses are the faults of Nodes whose hosts work.
func (c *diagnosis) nodeCauses() (all []facts.Cause) {
	for _, h := range c.st.Hosts {
		if h.SSH != facts.OK || c.st.OutOfService(h.Name) {
			continue
		}
		cause := func(kind, text string) facts.Cause {
			return facts.Cause{Kind: kind, Host: h.Name, Text: h.Name + ": " + text}
		}
		if marks := h.NodeFacts.MissingMarks(); h.NodeFacts.LacksRole {
			all = append(all, cause("node-unmarked", "its Node lacks "+marks+", as after it was deleted and registered again").FixedBy(facts.Apply))
		} else if marks != "" {
			all = append(all, cause("node-unmarked", "its Node lacks "+marks+", so any pod may run beside etcd").FixedBy(facts.Apply).
				Noting("If you want that, write taints: [] for this host in the inventory instead."))
		}
		if h.KubeProxy != "" && h.KubeProxy != facts.OK {
			proxy := cause("pod-network", "its kube-proxy does not run, so Services no longer follow their pods there: "+h.KubeProxy)
			proxy.Component = kube.KubeProxy
			all = append(all, proxy.ShownBy(advice.New("kubectl -n kube-system logs daemonset/kube-proxy --all-pods --tail 10"), "If its DaemonSet or its ConfigMap was edited, undo that.").Uncertain())
		}
		for _, cond := range h.Conditions {
			all = append(all, cause("node-pressure", "its Node has "+cond.String()).ShownBy(advice.New("kubectl describe node %s", h.Name), conditionAdvice[cond.Type]))
		}
	}
	return all
}

var conditionAdvice = map[string]string{
	"DiskPressure":       "The kubelet evicts pods. Free space or inodes there, or correct evictionHard in the kubelet's configuration.",
	"MemoryPressure":     "The kubelet evicts pods. Move workloads away, or add memory.",
	"PIDPressure":        "The kubelet evicts pods. Find the workload that starts too many processes.",
	"NetworkUnavailable": "Look at the pod of the network plugin on that Node.",
}

// networkCauses are the faults between components that each work.
func (c *diagnosis) networkCauses() (all []facts.Cause) {
	var holders []string
	for _, h := range c.st.Hosts {
		if h.HoldsVIP {
			holders = append(holders, h.Name)
		}
		all = append(all, c.backendCauses(h)...)
	}
	all = append(all, c.cutOffBalancerCauses()...)
	e := c.st.Endpoint
	switch {
	case c.st.Quorum.State == quorum.NoQuorum && !slices.ContainsFunc(c.st.Quorum.Members, func(m quorum.Member) bool { return m.State != quorum.MemberIsolated }):
		return []facts.Cause{facts.Cause{Kind: "network", Component: "etcd", Text: "all etcd members run, but they elect no leader"}.
			ShownBy(facts.Preflight, "Let port 2380 pass between the control plane nodes.")}
	case len(holders) > 1:
		all = append(all, facts.Cause{Kind: "vip-split", Text: strings.Join(holders, " and ") + " do not hear each other, and each holds the VIP"}.
			ShownBy(facts.Preflight, "Let IP protocol 112 (VRRP) pass between them."))
	case len(all) == 0 && e.Err != "" && c.servesAPI(""):
		all = append(all, facts.Cause{Kind: "endpoint", Text: "no control plane node reaches the endpoint " + e.Address}.
			ShownBy(facts.Preflight, "Check the balancer, and the network between it and the control plane nodes."))
	}
	return append(all, c.ipv6VIPCauses()...)
}

// ipv6VIPCauses names the balancers that hold only one of the two VIPs.
func (c *diagnosis) ipv6VIPCauses() (all []facts.Cause) {
	for _, h := range c.st.Hosts {
		switch cause := (facts.Cause{Kind: "ipv6-vip", Host: h.Name, Text: judge.OneVIPText(h)}); {
		case cause.Text == "":
		case h.HoldsVIP:
			all = append(all, cause.FixedBy(facts.Apply))
		default:
			all = append(all, cause.ShownBy(advice.New("ip -6 address"), "Remove that address there. Only keepalived may set it.").OnHost())
		}
	}
	return all
}

// servesAPI reports whether the API server of the named host is ready, or any for "".
func (c *diagnosis) servesAPI(name string) bool {
	return slices.ContainsFunc(c.st.Hosts, func(h facts.Host) bool { return h.APIServer == facts.OK && (name == "" || h.Name == name) })
}

func (c *diagnosis) podNetworkCauses() []facts.Cause {
	if c.st.Plugin != nil {
		return []facts.Cause{*c.st.Plugin}
	}
	dns := c.st.DNS
	if dns == nil || dns.Err != "" || len(dns.Problems()) == 0 {
		return nil
	}
	return []facts.Cause{facts.Cause{Kind: "pod-network", Text: "the pod network or its DNS is broken: " + dns.Problems()[0]}.FixedBy(facts.Apply).
		Noting("apply restarts the network's pods on those nodes. It names other faults, such as a firewall, and leaves them to you.")}
}

func (c *diagnosis) backendCauses(h facts.Host) []facts.Cause {
	if h.Backend == nil || h.LocalBalancer || c.st.OutOfService(h.Name) {
		return nil
	}
	cause := facts.Cause{Kind: "backend", Host: h.Name, Component: "haproxy"}
	for _, s := range h.Backend.Servers {
		switch {
		case c.st.OutOfService(s.Name):
		case !c.st.IsMaster(s.Name):
			cause.Text = fmt.Sprintf("%s: HAProxy has the backend %s, which the inventory lacks", h.Name, s.Name)
			return []facts.Cause{cause.FixedBy(facts.Apply)}
		case s.AdminDisabled():
			cause.Text = fmt.Sprintf("%s: HAProxy was told to send no clients to %s, as by an interrupted restart", h.Name, s.Name)
			return []facts.Cause{cause.FixedBy(facts.Apply)}
		case s.State != haproxy.Up && c.servesAPI(s.Name):
			cause.Kind, cause.Text = "network", fmt.Sprintf("%s: HAProxy does not reach the API server of %s, which works", h.Name, s.Name)
			return []facts.Cause{cause.ShownBy(facts.Preflight, "If the API server has just started, wait a few seconds. Otherwise let port 6443 pass between them.")}
		}
	}
	for _, master := range c.st.Hosts {
		if _, there := h.Backend.Server(master.Name); !there && master.Role == inventory.RoleControlPlane {
			return []facts.Cause{lacksBackend(h, master.Name)}
		}
	}
	return nil
}

// uncheckedCauses blames the time limit, if a host that answers has left a check unanswered.
func (c *diagnosis) uncheckedCauses() []facts.Cause {
	late := errors.Is(errors.Join(c.st.Extensions.Err, c.st.DecayErr, c.st.Paths.Err), context.DeadlineExceeded)
	for _, h := range c.st.Hosts {
		late = late || h.SSH == facts.OK && h.Late
		m, _ := c.st.Member(h.Name)
		late = late || h.SSH == facts.OK && m.HostDown && !m.Healthy && !h.ForbidsTunnels()
	}
	if !late {
		return nil
	}
	return []facts.Cause{facts.Cause{Kind: "unchecked", Text: "some checks got no answer in time"}.NeedingTime()}
}
