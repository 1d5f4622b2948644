package status

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/haproxy"
	"github.com/ha-install/ha-install/provision/internal/advice"
	"github.com/ha-install/ha-install/provision/internal/diagnose"
	"github.com/ha-install/ha-install/provision/internal/gatekeeper"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/quorum"
)

// causes explains the problems, the likeliest first. Whatever stands earlier can bring about
// what stands later, but not the other way round.
func (c *evaluation) causes() []Cause {
	if len(c.problems) == 0 && c.st.Quorum.State == quorum.Pass {
		return []Cause{}
	}
	all := slices.Concat(
		c.accessCauses(),
		c.masterCauses(),
		c.hostCauses(inventory.RoleLoadBalancer),
		c.staleBalancerCauses(),
		c.hostCauses(inventory.RoleWorker),
		c.nodeCauses(),
	)
	if len(c.st.Running) == 0 {
		all = awayFirst(c.mendFirst(rebootLast(all)))
	}
	sure := slices.DeleteFunc(slices.Clone(all), func(c Cause) bool { return c.vague })
	vague := slices.DeleteFunc(all, func(c Cause) bool { return !c.vague })
	if len(sure) == 0 { // the network's symptoms follow from nearly any other fault
		sure = c.networkCauses()
	}
	sure = c.withPlannedWork(sure)
	if len(sure)+len(vague) == 0 {
		sure = c.podNetworkCauses()
	}
	if len(sure)+len(vague) == 0 {
		sure = c.redundancyCauses()
	}
	return slices.Concat([]Cause{}, c.inventoryCauses(), sure, c.cordonCauses(), c.extensionCauses(), vague, c.uncheckedCauses())
}

// accessCauses precede those whose commands need the API.
func (c *evaluation) accessCauses() []Cause {
	i := slices.IndexFunc(c.st.Hosts, func(h HostStatus) bool { return h.APIServer == OK })
	if !c.st.lockedOut || i < 0 {
		return nil
	}
	return []Cause{Cause{Kind: "locked-out", Host: c.st.Hosts[i].Name, Text: gatekeeper.LockedOutText}.
		fixedBy(advice.New(gatekeeper.LockedOutCommand)).onHost().noting(gatekeeper.LockedOutNote)}
}

// needThreeMasters are the interrupted operations that cannot go on with two.
var needThreeMasters = []gatekeeper.State{gatekeeper.Upgrade, gatekeeper.CAFinish, gatekeeper.AddIPv6, gatekeeper.Reboot}

// masterCauses begin with the runs of ha-install, which stop components on purpose.
func (c *evaluation) masterCauses() (all []Cause) {
	for _, r := range c.st.Running {
		all = append(all, Cause{Kind: "operation-running", Text: "an operation is running: " + r.Holder.String()}.
			shownBy(advice.New("ha-install history INVENTORY"), "Wait until it ends. It may have stopped components on purpose."))
	}
	masters := slices.Concat(c.memberCauses(), lostFirst(c.hostCauses(inventory.RoleControlPlane)))
	switch {
	case len(all) > 0:
		return append(all, masters...)
	case c.lacksMaster(masters):
		return append(masters, c.interruptedCause()...)
	case len(masters) == 0 && c.st.Quorum.Voters == 2 && slices.ContainsFunc(needThreeMasters, c.st.found.Has):
		return append(c.redundancyCauses(), c.interruptedCause()...)
	}
	return append(c.interruptedCause(), masters...)
}

// rebootLast puts what apply repairs before an interrupted reboot, whose gates would stop at it.
func rebootLast(causes []Cause) []Cause {
	at := slices.IndexFunc(causes, func(c Cause) bool { return c.command.Like(advice.Reboot()) })
	if at < 0 || !slices.ContainsFunc(causes, func(c Cause) bool { return c.command == applyCommand && !c.vague }) {
		return causes
	}
	return slices.Concat(causes[:at], causes[at+1:], causes[at:at+1])
}

// mendFirst puts a full etcd and the hosts that lack a program before an interrupted operation, which would stop
// at them. The operations that bring the cluster back finish without such a host, and apply waits for them.
func (c *evaluation) mendFirst(causes []Cause) []Cause {
	at := slices.IndexFunc(causes, func(c Cause) bool { return c.Kind == "operation-unfinished" })
	repairs := []gatekeeper.State{gatekeeper.AddressChange, gatekeeper.Restore, gatekeeper.Reset, gatekeeper.Shutdown}
	if at < 0 || slices.ContainsFunc(repairs, c.st.found.Has) {
		return causes
	}
	rank := map[string]int{"etcd-quota": -2, string(diagnose.MissingProgram): -1}
	slices.SortStableFunc(causes[at:], func(a, b Cause) int { return rank[a.Kind] - rank[b.Kind] })
	return causes
}

// awayFirst puts the hosts that do not answer before the first cause whose command would need them.
func awayFirst(causes []Cause) []Cause {
	at := slices.IndexFunc(causes, func(c Cause) bool { return c.Fixes && c.RunOn == "" })
	if at < 0 {
		return causes
	}
	rank := map[string]int{"host-unreachable": -1}
	slices.SortStableFunc(causes[at:], func(a, b Cause) int { return rank[a.Kind] - rank[b.Kind] })
	return causes
}

// lostFirst puts the masters that do not answer, and then those without data, before the others, whose commands need them.
func lostFirst(causes []Cause) []Cause {
	rank := map[string]int{"host-unreachable": -2, "data-missing": -1}
	slices.SortStableFunc(causes, func(a, b Cause) int { return rank[a.Kind] - rank[b.Kind] })
	return causes
}

func (st *Status) member(host string) (quorum.Member, bool) {
	i := slices.IndexFunc(st.Quorum.Members, func(m quorum.Member) bool { return m.Host == host || m.MovedTo != "" && m.Name == host })
	if i < 0 {
		return quorum.Member{}, false
	}
	return st.Quorum.Members[i], true
}

// memberCauses are what etcd says of itself.
func (c *evaluation) memberCauses() (all []Cause) {
	v := c.st.Quorum
	if c.hasAlarm(quorum.KindNoSpace) {
		all = append(all, Cause{Kind: "etcd-quota", Component: "etcd", Text: "etcd's database has reached its quota, so the cluster accepts no writes"}.
			fixedBy(advice.New("ha-install etcd alarms disarm INVENTORY")))
	}
	for _, m := range v.Members {
		cause := Cause{Host: m.Host, Component: "etcd"}
		corrupt := slices.Contains(v.Alarms, quorum.Alarm{Member: m.ID, Kind: quorum.KindCorrupt})
		switch {
		case m.MovedTo != "" && slices.ContainsFunc(c.st.Hosts, func(h HostStatus) bool { return h.Name == m.Name && (h.SSH != OK || h.isBare()) }) && !m.Healthy: // the host's own cause leads on
		case m.Ghost:
			cause.Kind, cause.Text = "member-unlisted", m.GhostText()
			all = append(all, cause.running(advice.New("ha-install etcd members INVENTORY")).advising(ghostAdvice(m)))
		case m.Host != "" && (corrupt || m.State == quorum.MemberDiverged) && v.State != quorum.Split:
			cause.Kind, cause.Text = "member-diverged", m.Host+": etcd's data differs from that of the other members"
			all = append(all, cause.fixedBy(advice.Replace(m.Host)).noting("Stop its etcd first. Then clear a CORRUPT alarm with etcdctl alarm disarm, on another master."))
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
	return advice.Say("To fix it, give the host its old address again, with a DHCP reservation, or run ").Run(addressesCommand).Say(".")
}

// redundancyCauses explain a cluster that is degraded although all its members work.
func (c *evaluation) redundancyCauses() []Cause {
	if v := c.st.Quorum; v.State != quorum.Degraded || v.Voters > 2 || v.Healthy < v.Voters {
		return nil
	}
	return []Cause{Cause{Kind: "too-few-masters", Component: "etcd", Text: "etcd can lose no member with fewer than three"}.
		fixedBy(applyCommand).noting("First add hosts with role control-plane to the inventory, so that it has three.")}
}

// splitCause tells members that missed a recovery by the note that only the others have.
func (c *evaluation) splitCause() Cause {
	cause := Cause{Kind: "split", Component: "etcd", Text: "etcd's members disagree: " + strings.Join(c.st.Quorum.Reasons, "; ")}
	var rebuilt, missed bool
	for _, h := range c.st.Hosts {
		if h.Role == inventory.RoleControlPlane && h.SSH == OK {
			done := h.files.Note != nil && h.files.Note.Done
			rebuilt, missed = rebuilt || done, missed || !done
		}
	}
	if rebuilt && missed {
		return cause.fixedBy(recoverCommand).noting("Control plane nodes have come back with their data from before a recovery. recover cleans and joins them.")
	}
	return cause.shownBy(planRecoverCommand, "If control plane nodes came back after a recovery, run recover again. Otherwise replace the member that differs.")
}

func (c *evaluation) hasAlarm(kind string) bool {
	return slices.ContainsFunc(c.st.Quorum.Alarms, func(a quorum.Alarm) bool { return a.Kind == kind })
}

// nodeCauses are the faults of Nodes whose hosts work.
func (c *evaluation) nodeCauses() (all []Cause) {
	for _, h := range c.st.Hosts {
		if h.SSH != OK || c.outOfService(h.Name) {
			continue
		}
		cause := func(kind, text string) Cause { return Cause{Kind: kind, Host: h.Name, Text: h.Name + ": " + text} }
		if marks := h.nodeFacts.missingMarks(); h.nodeFacts.lacksRole {
			all = append(all, cause("node-unmarked", "its Node lacks "+marks+", as after it was deleted and registered again").fixedBy(applyCommand))
		} else if marks != "" {
			all = append(all, cause("node-unmarked", "its Node lacks "+marks+", so any pod may run beside etcd").fixedBy(applyCommand).
				noting("If you want that, write taints: [] for this host in the inventory instead."))
		}
		if h.KubeProxy != "" && h.KubeProxy != OK {
			proxy := cause("pod-network", "its kube-proxy does not run, so Services no longer follow their pods there: "+h.KubeProxy)
			proxy.Component = kube.KubeProxy
			all = append(all, proxy.shownBy(advice.New("kubectl -n kube-system logs daemonset/kube-proxy --all-pods --tail 10"), "If its DaemonSet or its ConfigMap was edited, undo that.").uncertain())
		}
		for _, cond := range h.Conditions {
			all = append(all, cause("node-pressure", "its Node has "+cond.String()).shownBy(advice.New("kubectl describe node %s", h.Name), conditionAdvice[cond.Type]))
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
func (c *evaluation) networkCauses() (all []Cause) {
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
		return []Cause{Cause{Kind: "network", Component: "etcd", Text: "all etcd members run, but they elect no leader"}.
			shownBy(preflightCommand, "Let port 2380 pass between the control plane nodes.")}
	case len(holders) > 1:
		all = append(all, Cause{Kind: "vip-split", Text: strings.Join(holders, " and ") + " do not hear each other, and each holds the VIP"}.
			shownBy(preflightCommand, "Let IP protocol 112 (VRRP) pass between them."))
	case len(all) == 0 && e.Err != "" && c.servesAPI(""):
		all = append(all, Cause{Kind: "endpoint", Text: "no control plane node reaches the endpoint " + e.Address}.
			shownBy(preflightCommand, "Check the balancer, and the network between it and the control plane nodes."))
	}
	return append(all, c.ipv6VIPCauses()...)
}

// ipv6VIPCauses names the balancers that hold only one of the two VIPs.
func (c *evaluation) ipv6VIPCauses() (all []Cause) {
	for _, h := range c.st.Hosts {
		switch cause := (Cause{Kind: "ipv6-vip", Host: h.Name}); {
		case h.HoldsIPv6VIP == nil || *h.HoldsIPv6VIP == h.HoldsVIP:
		case h.HoldsVIP:
			cause.Text = h.Name + " holds the VIP, but not the ipv6VIP"
			all = append(all, cause.fixedBy(applyCommand))
		default:
			cause.Text = h.Name + " holds the ipv6VIP, but not the VIP"
			all = append(all, cause.shownBy(advice.New("ip -6 address"), "Remove that address there. Only keepalived may set it.").onHost())
		}
	}
	return all
}

// servesAPI reports whether the API server of the named host is ready, or any for "".
func (c *evaluation) servesAPI(name string) bool {
	return slices.ContainsFunc(c.st.Hosts, func(h HostStatus) bool { return h.APIServer == OK && (name == "" || h.Name == name) })
}

func (c *evaluation) podNetworkCauses() []Cause {
	if c.st.plugin != nil {
		return []Cause{*c.st.plugin}
	}
	dns := c.st.DNS
	if dns == nil || dns.Err != "" || len(dns.Problems()) == 0 {
		return nil
	}
	return []Cause{Cause{Kind: "pod-network", Text: "the pod network or its DNS is broken: " + dns.Problems()[0]}.fixedBy(applyCommand).
		noting("apply repairs the pod network of a Node that registered again. It names other faults, such as a firewall, and leaves them to you.")}
}

func (c *evaluation) backendCauses(h HostStatus) []Cause {
	if h.Backend == nil || h.LocalBalancer || c.outOfService(h.Name) {
		return nil
	}
	cause := Cause{Kind: "backend", Host: h.Name, Component: "haproxy"}
	for _, s := range h.Backend.Servers {
		switch {
		case c.outOfService(s.Name):
		case !c.isMaster(s.Name):
			cause.Text = fmt.Sprintf("%s: HAProxy has the backend %s, which the inventory lacks", h.Name, s.Name)
			return []Cause{cause.fixedBy(applyCommand)}
		case s.AdminDisabled():
			cause.Text = fmt.Sprintf("%s: HAProxy was told to send no clients to %s, as by an interrupted restart", h.Name, s.Name)
			return []Cause{cause.fixedBy(applyCommand)}
		case s.State != haproxy.Up && c.servesAPI(s.Name):
			cause.Kind, cause.Text = "network", fmt.Sprintf("%s: HAProxy does not reach the API server of %s, which works", h.Name, s.Name)
			return []Cause{cause.shownBy(preflightCommand, "If the API server has just started, wait a few seconds. Otherwise let port 6443 pass between them.")}
		}
	}
	for _, master := range c.st.Hosts {
		if _, there := h.Backend.Server(master.Name); !there && master.Role == inventory.RoleControlPlane {
			cause.Text = fmt.Sprintf("%s: HAProxy lacks the backend %s", h.Name, master.Name)
			return []Cause{cause.fixedBy(applyCommand)}
		}
	}
	return nil
}

// uncheckedCauses blames the time limit, if a host that answers has left a check unanswered.
func (c *evaluation) uncheckedCauses() []Cause {
	late := errors.Is(c.st.extensions.err, context.DeadlineExceeded)
	for _, h := range c.st.Hosts {
		late = late || h.SSH == OK && h.late
		m, _ := c.st.member(h.Name)
		late = late || h.SSH == OK && m.HostDown && !m.Healthy && !h.forbidsTunnels()
	}
	if !late {
		return nil
	}
	return []Cause{Cause{Kind: "unchecked", Text: "some checks got no answer in time"}.needingTime()}
}
