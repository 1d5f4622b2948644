package addresses

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/rejoin"
	"github.com/ha-install/ha-install/provision/step/spare"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
)

// goOnWithoutSilent refuses only if a key could not be verified, or no master answers.
func (c *change) goOnWithoutSilent() error {
	err := c.RequireAll()
	if errors.As(err, new(*host.HostKeyError)) || len(c.Connected(c.Cluster.ControlPlanes())) == 0 {
		return err
	}
	for name, err := range maps.Clone(c.Down()) {
		c.GoOnWithout(name, err.Error())
	}
	return nil
}

func (c *change) readRecord(ctx context.Context) (map[string][]netip.Addr, error) {
	read := func(ctx context.Context, _ inventory.Host, h host.Host) (state.AddressChange, error) {
		own, err := state.AddressRecord.Read(ctx, h)
		return *cmp.Or(own, &state.AddressChange{}), err
	}
	all, err := session.Gather(ctx, c.Session, c.Cluster.ControlPlanes(), read)
	former := map[string][]netip.Addr{}
	for _, master := range slices.Sorted(maps.Keys(all)) {
		for name, ips := range all[master].Former {
			former[name] = append(former[name], ips...)
		}
	}
	return former, err
}

func (c *change) survey(ctx context.Context) error {
	recorded, err := c.readRecord(ctx)
	if err != nil {
		return err
	}
	c.hosts, err = session.GatherOrLeaveOut(ctx, c.Session, c.Cluster.Spec.Hosts, func(ctx context.Context, ih inventory.Host, h host.Host) (movedHost, error) {
		return readHost(ctx, ih, h, recorded[ih.Name])
	})
	if err := cmp.Or(err, c.Admission().OnlyAddresses(c.FindStartingPoint(ctx))); err != nil {
		return err
	}
	if err := c.requireOwnHosts(ctx); err != nil {
		return err
	}
	for _, h := range c.hosts {
		c.MovedFrom = append(c.MovedFrom, texts(h.former)...)
	}
	c.whole = c.Only(func(inventory.Host) bool { return true })
	c.masters = map[string]host.Host{}
	for _, ih := range c.Connected(c.Cluster.ControlPlanes()) {
		c.masters[ih.Name], _ = c.Host(ih.Name) // it is connected
	}
	enrolled := slices.DeleteFunc(inventory.DedicatedBalancers(c.Cluster.Spec.Hosts), func(ih inventory.Host) bool {
		return c.Facts[ih.Name].Marker.CASHA256 == "" // the others may only have lost keepalived's file
	})
	rejoin.GoOnWithoutBare(c.Kit, c.Cluster.Spec.Hosts, inventory.HostNames(enrolled)...)
	for _, name := range c.Admission().MissedRotation { // its certificates may need a CA that is gone
		c.GoOnWithout(name, "it has CAs that the cluster has replaced")
	}
	if c.idle() {
		return c.refuseDuringRestore()
	}
	if err := c.requireBalancersStoppable(); err != nil {
		return err
	}
	c.sick = spare.Sick(ctx, c.Session, slices.DeleteFunc(slices.Clone(c.Cluster.Spec.Hosts), isMaster))
	balancing := c.where(func(h movedHost) bool { return c.sick[h.Name] == nil && c.Cluster.RunsHAProxy(h.Host) })
	faults := spare.SickBalancers(ctx, c.Session, balancing)
	c.withoutBalancer = slices.DeleteFunc(balancing, func(ih inventory.Host) bool { return !spare.LacksProgram(faults[ih.Name]) })
	if err := c.chooseWay(ctx); err != nil {
		return err
	}
	c.CanSpare(c.canSpare)
	return nil
}

// where returns the hosts of the run that are so.
func (c *change) where(is func(movedHost) bool) []inventory.Host {
	return slices.DeleteFunc(c.Remaining(c.Cluster.Spec.Hosts), func(ih inventory.Host) bool { return !is(c.hosts[ih.Name]) })
}

func (c *change) idle() bool {
	return !c.Admission().Has(gatekeeper.AddressChange) && len(c.where(func(h movedHost) bool { return h.stale })) == 0
}

// resumesRebuild reports whether an earlier run has rewritten all files, and begun to rebuild etcd.
func (c *change) resumesRebuild() bool {
	return c.Admission().Note != nil && len(c.where(func(h movedHost) bool { return h.stale })) == 0
}

// applies reports whether the run ends with apply's steps, which need every host and no other interrupted work.
func (c *change) applies() bool {
	found := c.Admission()
	if len(c.LeftOut()) > 0 || slices.ContainsFunc(found.Findings, func(f gatekeeper.Finding) bool { return f.State.Interrupted() && f.State > gatekeeper.Shutdown }) {
		return false
	}
	if c.rebuild == nil && slices.ContainsFunc(found.Absences, func(a state.Absence) bool { return !c.hosts[a.Host].due() }) {
		return false // this run does not start it, so it may be half stopped
	}
	return !c.idle() || found.Applied != nil && len(found.Absences) == 0 && slices.ContainsFunc(c.Cluster.ControlPlanes(), func(ih inventory.Host) bool {
		was, known := found.Applied.Inventory.Masters()[ih.Name]
		return known && was != ih.InternalAddress
	})
}

// mayChangeEndpoint holds only while the API is down anyway.
func (c *change) mayChangeEndpoint() bool { return c.rebuild != nil }

// ownsNames reports whether the inventory decides the endpoint, and the names of the API servers.
func (c *change) ownsNames() bool { return c.EndpointChange() == nil && !c.Cluster.IsAdopted() }

// view returns a kit in which these hosts still have their old addresses.
func (c *change) view(old []inventory.Host) *node.Kit {
	s := c.Only(func(inventory.Host) bool { return true })
	for i, ih := range s.Cluster.Spec.Hosts {
		if slices.Contains(inventory.HostNames(old), ih.Name) {
			s.Cluster.Spec.Hosts[i] = c.hosts[ih.Name].running()
		}
	}
	for _, m := range c.stranded {
		if listed, err := url.Parse(m.PeerURL); err == nil {
			s.Cluster.Spec.Hosts[slices.Index(inventory.HostNames(s.Cluster.Spec.Hosts), m.Name)].InternalAddress = listed.Hostname()
		}
	}
	s.ExpectMembers(s.Cluster)
	return &node.Kit{Session: s, Facts: c.Facts, MovedFrom: c.MovedFrom, StartingPoint: c.StartingPoint}
}

// quorumPatience covers the boot of the masters that have kept their addresses.
const quorumPatience = 30 * time.Second

// probe waits for quorum only if enough masters could still form one.
func (c *change) probe(ctx context.Context) quorum.Verdict {
	known := c.view(c.where(movedHost.due))
	able := c.where(func(h movedHost) bool { return isMaster(h.Host) && !h.held && (!h.stale || h.serves()) })
	for began := time.Now(); ; {
		v := known.Etcd.Probe(ctx, etcd.Options{ReadOnly: true, NoSpace: true})
		if v.State.HasQuorum() || 2*len(able) <= c.voters() || time.Since(began) > quorumPatience || !phase.Pause(ctx, time.Second) {
			return v
		}
	}
}

// voters counts the masters that may be members, also those that this inventory lacks.
func (c *change) voters() int {
	all, last := map[string]string{}, c.Admission().Applied
	if last != nil {
		all = last.Inventory.Masters()
	}
	for _, ih := range c.Cluster.ControlPlanes() {
		if f, answers := c.Facts[ih.Name]; last == nil || !answers || f.Etcd {
			all[ih.Name] = ""
		}
	}
	return len(all)
}

func (c *change) chooseWay(ctx context.Context) error {
	if err := c.refuseDuringRestore(); err != nil {
		return err
	}
	if c.Admission().Note == nil {
		if v := c.probe(ctx); v.State.HasQuorum() {
			if limit := c.Admission().Limit; limit != nil { // migrate endpoint costs its clients nothing
				return c.Admission().OnlyAddresses(limit.Refusal)
			}
			c.spare(v)
			return cmp.Or(c.requireWrites(ctx), c.requireTurns(v), c.requireSilentBalancersLost())
		}
	}
	if !c.Admission().Has(gatekeeper.AddressChange) && !slices.ContainsFunc(c.where(func(h movedHost) bool { return h.stale }), isMaster) {
		return &failure.ConflictError{What: "etcd has no quorum", Why: "no master has a new address, so that is not the cause", Run: "ha-install status INVENTORY"}
	}
	voters := c.voters()
	if c.AcceptLoss {
		voters = 0
	}
	job, err := recovery.AtNewAddresses(c.whole, recovery.Options{Lost: c.Lost, Backup: c.Backup}, voters)
	if c.rebuild = &job; err != nil {
		return err
	}
	return job.Begin(ctx)
}

// spare leaves out the hosts that are out of service at their old address, and masters that are no members.
func (c *change) spare(v quorum.Verdict) {
	for name, h := range c.hosts {
		_, out := c.Admission().AbsenceOf(name)
		switch member := slices.ContainsFunc(v.Members, func(m quorum.Member) bool { return m.Name == name && m.Role != quorum.NoRole }); {
		case out && h.held && len(h.former) == 0:
			c.GoOnWithout(name, "it is out of service")
		case isMaster(h.Host) && !member:
			c.GoOnWithout(name, "it is not a member of etcd")
		}
	}
	for _, m := range v.Members {
		if _, err := c.Host(m.Name); err == nil && !m.Healthy {
			c.withoutVote = append(c.withoutVote, m.Name)
		}
	}
	c.stranded = slices.DeleteFunc(slices.Clone(v.Members), func(m quorum.Member) bool { return m.MovedTo == "" || c.LeftOut()[m.Name] == nil })
}
