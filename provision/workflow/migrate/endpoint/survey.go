package endpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/rejoin"
	"github.com/ha-install/ha-install/provision/step/repoint"
	"github.com/ha-install/ha-install/templates"
)

const (
	beginCommand  = "ha-install migrate endpoint INVENTORY"
	finishCommand = "ha-install migrate endpoint --finish INVENTORY"
)

// survey finds or creates the change, and refuses what this run could not complete.
func (m *move) survey(ctx context.Context) error {
	if err := m.findChange(ctx); err != nil {
		return err
	}
	m.SetEndpointChange(m.change)
	m.both = m.Cluster
	if err := m.RequireCurrentEndpoint(); err != nil {
		return err
	}
	if err := m.FindStartingPoint(ctx); err != nil {
		return err
	}
	if m.Cluster.IsAdopted() { // it has the inventory's endpoint, and its kubeconfigs are not ours to judge
		return nil
	}
	if err := m.readKubeconfigs(ctx); err != nil || m.idle() {
		return err
	}
	if err := m.requireAllJoined(); err != nil || m.Admission().Limit != nil {
		return err
	}
	if m.Finish {
		return m.surveyFinish(ctx)
	}
	return m.requireNobodyCutOff(ctx)
}

func (m *move) findChange(ctx context.Context) error {
	if recorded := m.EndpointChange(); recorded != nil {
		var err error
		m.change, err = resume(*recorded, m.Cluster.EndpointSettings(), m.Finish)
		return err
	}
	running, err := m.readRunning(ctx)
	if err != nil || running.Same(m.Cluster.EndpointSettings()) {
		return err
	}
	m.change, m.begins = &state.EndpointChange{From: running.EndpointSettings, To: m.Cluster.EndpointSettings(), Stage: state.EndpointMoving}, true
	if err := refuseChange(running, m.Cluster); err != nil || !m.Finish {
		return err
	}
	return &failure.ConflictError{What: "the cluster still has the endpoint " + running.String(), Why: "--finish ends a change, and none has begun", Run: beginCommand}
}

// resume returns the change that a run with this inventory goes on with. The old endpoint in the
// inventory reverses it. One that does not fit is left for Session.RequireCurrentEndpoint to refuse.
func resume(e state.EndpointChange, wanted inventory.EndpointSettings, finish bool) (*state.EndpointChange, error) {
	switch {
	case wanted.Same(e.From) && !wanted.Same(e.To) && !finish && e.Stage != state.EndpointFinishing:
		return &state.EndpointChange{From: e.To, To: wanted, Stage: state.EndpointMoving, Reversals: e.Reversals + 1}, nil
	case !wanted.Same(e.To):
		return &e, nil
	case finish && e.Stage == state.EndpointMoving:
		return nil, &failure.ConflictError{What: "the first run has not finished", Why: "nodes may still use " + e.From.String(), Run: beginCommand + ", then " + finishCommand}
	case !finish && e.Stage == state.EndpointFinishing:
		return nil, &failure.ConflictError{What: "a run with --finish was interrupted", Why: e.From.String() + " may be gone already", Run: finishCommand}
	}
	e.To = wanted
	return &e, nil
}

// running is the endpoint that the cluster has.
type running struct {
	inventory.EndpointSettings
	frontends []string // the names of its balancers' further ports
}

// readRunning takes the address from kubeadm-config, and the rest from the balancers' files. A VIP
// on hosts that the inventory lacks looks like an external balancer, and is treated as one.
func (m *move) readRunning(ctx context.Context) (r running, _ error) {
	masters, err := m.ReadRestoreNotes(ctx)
	if err != nil {
		return r, err
	}
	if !slices.ContainsFunc(slices.Collect(maps.Values(masters)), func(m state.Master) bool { return m.Marker.Established }) {
		return r, &failure.ConflictError{
			What: "there is no running cluster on the hosts of the inventory", Why: "no master is marked as part of it", Run: "ha-install apply INVENTORY, which creates it",
		}
	}
	address, err := session.AskPatiently(ctx, m.Session, "kubeadm-config", repoint.Stored)
	if err != nil {
		return r, err
	}
	name, port, err := net.SplitHostPort(address)
	if err == nil {
		r.Endpoint.Port, err = strconv.Atoi(port)
	}
	if err != nil {
		return r, fmt.Errorf("controlPlaneEndpoint in kubeadm-config: %w", err)
	}
	if r.Endpoint.Host, r.LoadBalancer.Mode = name, inventory.BalancerExternal; name == inventory.LocalEndpointHost {
		r.LoadBalancer.Mode = inventory.BalancerLocal
		return r, nil // its dnsName cannot be told from the user's certSANs, so an upgrade removes it
	}
	for _, ih := range slices.Concat(inventory.DedicatedBalancers(m.Cluster.Spec.Hosts), m.Cluster.ControlPlanes()) {
		if err := r.readBalancer(ctx, m, ih); err != nil || r.LoadBalancer.VIP != "" {
			return r, failure.OnHost(ih.Name, err)
		}
	}
	return r, nil
}

// readBalancer fills in the VIP's settings if the host runs a keepalived of this cluster.
func (r *running) readBalancer(ctx context.Context, m *move, ih inventory.Host) error {
	h := m.On(ih.Name)
	keepalived, err := system.ReadOptional(ctx, h, templates.KeepalivedPath)
	if ours, _ := templates.HAProxyOf(m.Cluster, keepalived); err != nil || !ours { // both files have the same header
		return err
	}
	if r.LoadBalancer = templates.KeepalivedSettings(keepalived); r.LoadBalancer.VIP == "" {
		return errors.New("found no VIP in " + templates.KeepalivedPath + "\nrun: ha-install apply INVENTORY with the old endpoint, which writes that file again")
	}
	if r.LoadBalancer.Mode = inventory.BalancerDedicated; ih.Role == inventory.RoleControlPlane {
		r.LoadBalancer.Mode = inventory.BalancerMasters
	}
	haproxy, err := system.ReadOptional(ctx, h, templates.HAProxyConfigPath)
	r.frontends = templates.FrontendsIn(haproxy)
	return err
}

// refuseChange refuses a pair of endpoints that cannot both work.
func refuseChange(from running, c *inventory.Cluster) error {
	to := c.EndpointSettings()
	refuse := func(why, run string) error {
		return &failure.ConflictError{What: fmt.Sprintf("the endpoint cannot change from %s to %s", from.EndpointSettings, to), Why: why, Run: run}
	}
	takesOver := func(own, other inventory.EndpointSettings) bool {
		return other.LoadBalancer.Mode == inventory.BalancerExternal && other.Endpoint.Host == own.LoadBalancer.VIP
	}
	switch {
	case c.IsAdopted():
		return refuse("the cluster is adopted, so ha-install does not know which of its software has the address", "set spec.endpoint and spec.loadBalancer back")
	case takesOver(from.EndpointSettings, to), takesOver(to, from.EndpointSettings):
		return refuse("keepalived and another balancer cannot have the same address at the same time",
			"choose another address for the new endpoint. If the old balancers are ha-install's, list their hosts in the inventory")
	case len(from.frontends) > 0 && to.LoadBalancer.VIP == "":
		return refuse("the balancers also serve the frontends "+strings.Join(from.frontends, ", ")+", which would end with the VIP",
			"move their clients; then remove spec.loadBalancer.frontends, and run ha-install apply INVENTORY with the old endpoint")
	case from.LoadBalancer.Mode != inventory.BalancerExternal && slices.ContainsFunc(to.LoadBalancer.Frontends, func(f inventory.Frontend) bool { return f.Port == from.Endpoint.Port }):
		return refuse(fmt.Sprintf("a frontend has the port %d, which the old endpoint needs until --finish", from.Endpoint.Port), "add that frontend after "+finishCommand)
	}
	return nil
}

// requireAllJoined lets an interrupted change go on without bare workers, because apply joins none until then.
func (m *move) requireAllJoined() error {
	if m.Admission().Has(gatekeeper.EndpointChange) {
		rejoin.GoOnWithoutBare(m.Kit, m.Cluster.Workers())
	}
	return rejoin.RequireJoined(m.Kit, "a change of the endpoint does not join nodes", rejoin.JoinLater)
}

// requireNobodyCutOff refuses local balancers while a Node would get none.
func (m *move) requireNobodyCutOff(ctx context.Context) error {
	if m.change == nil || !m.Cluster.BalancesLocally() {
		return nil
	}
	nodes, err := session.FetchUnlisted(ctx, m.Session)
	if err != nil {
		return err
	}
	return nodes.Refuse("they would get no balancer, but their kube-proxy and pod network would look for one at " + m.Endpoint())
}

// readKubeconfigs finds the nodes' files that lack the endpoint.
func (m *move) readKubeconfigs(ctx context.Context) (err error) {
	m.kubeconfigs, err = session.Gather(ctx, m.Session, m.Cluster.Nodes(), m.staleKubeconfigs)
	owed, unseen := session.Gather(ctx, m.Session, m.Cluster.Nodes(), system.Has(layout.RestartOwedFile))
	maps.DeleteFunc(m.kubeconfigs, func(name string, files []host.File) bool { return len(files) == 0 && (!owed[name] || m.change == nil) })
	return cmp.Or(err, unseen)
}
