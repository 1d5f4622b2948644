package endpoint

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/hostfacts"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/rejoin"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// surveyFinish refuses while something that we can see needs the old endpoint, unless an interrupted
// run may have ended it already. It leaves the kit with the new endpoint only.
func (m *move) surveyFinish(ctx context.Context) (err error) {
	if m.change.Stage != state.EndpointFinishing {
		if err := m.requireReadyToFinish(ctx); err != nil {
			return err
		}
	}
	m.SetEndpointChange(nil)
	for name, f := range m.Facts { // or apply would hand their VIP over
		if ih, _ := m.Cluster.HostByName(name); m.both.BalancingOn(ih) != m.both {
			f.Balances = false
			m.Facts[name] = f
		}
	}
	m.restarts, err = m.followersOfTheName(ctx)
	return err
}

func (m *move) requireReadyToFinish(ctx context.Context) error {
	if len(m.kubeconfigs) > 0 {
		return &failure.ConflictError{
			What: "kubeconfigs on " + strings.Join(slices.Sorted(maps.Keys(m.kubeconfigs)), ", ") + " lack the new endpoint",
			Why:  "the inventory of the first run did not list them, or the files were changed since",
			Run:  beginCommand + ", then " + finishCommand,
		}
	}
	if err := m.requireNameMoved(ctx); err != nil || m.IgnoreOldClients {
		return err
	}
	clients, err := m.oldClients(ctx)
	if err != nil || len(clients) == 0 {
		return err
	}
	return &failure.ConflictError{
		What: "these clients may still use " + m.change.From.String() + ":\n  " + strings.Join(clients, "\n  "),
		Why:  "they would lose the API",
		Run:  "give them the new endpoint, then " + finishCommand + "; or add --ignore-old-clients",
	}
}

// lostVIPs returns the VIPs of the old endpoint that will be gone.
func lostVIPs(e *state.EndpointChange) []netip.Addr {
	return e.From.LoadBalancer.VIPsBeyond(e.To.LoadBalancer)
}

// requireNameMoved refuses while a node would look for the new endpoint at the old VIP.
func (m *move) requireNameMoved(ctx context.Context) error {
	name := m.Cluster.Spec.Endpoint.Host
	if _, err := netip.ParseAddr(name); err == nil || len(lostVIPs(m.change)) == 0 {
		return nil
	}
	var mu sync.Mutex
	var behind []string
	var stale netip.Addr
	err := m.Each(ctx, m.Cluster.Nodes(), func(ctx context.Context, ih inventory.Host, h host.Host) error {
		facts, err := hostfacts.Read(ctx, h, hostfacts.Question{EtcdDir: "/", Name: name})
		mu.Lock()
		defer mu.Unlock()
		if i := slices.IndexFunc(facts.Resolved, func(a netip.Addr) bool { return slices.Contains(lostVIPs(m.change), a.Unmap()) }); i >= 0 {
			behind, stale = append(behind, ih.Name), facts.Resolved[i].Unmap()
		}
		return err
	})
	if slices.Sort(behind); err != nil || len(behind) == 0 {
		return err
	}
	return &failure.ConflictError{
		What: name + " still resolves to the old VIP " + stale.String() + " on " + few(behind),
		Why:  "those nodes would lose the API",
		Run:  "change its record, and wait until the caches have expired; then " + finishCommand,
	}
}

// followersOfTheName restarts the masters if the name stays and its VIP goes. Clients keep their
// connections to the old VIP, and would hang when it vanishes. A graceful shutdown makes them ask
// for the name again.
func (m *move) followersOfTheName(ctx context.Context) ([]phase.Stage, error) {
	masters := m.Cluster.ControlPlanes()
	if m.change.From.Endpoint.Host != m.change.To.Endpoint.Host || len(lostVIPs(m.change)) == 0 || len(masters) < controlplane.MinMastersToHarden {
		return nil, nil
	}
	files, err := session.Gather(ctx, m.Session, masters, func(ctx context.Context, _ inventory.Host, h host.Host) ([]host.File, error) {
		secrets, err := node.ReadSecrets(ctx, h, m.Cluster.Metadata.Name, nil)
		if err != nil {
			return nil, err
		}
		return rejoin.Renamed(ctx, m.Cluster, h, secrets.CA, nil, kubeadm.EndpointNames(m.both.Former()))
	})
	if err != nil {
		return nil, err
	}
	return controlplane.Rollout{Files: files, Explain: m.explainCertificate}.Stages(ctx, m.Kit)
}

// advise tells the operator what only they can do. A plan says nothing.
func (m *move) advise(lines func(context.Context) []string) phase.Phase {
	return phase.Phase{Name: "advice", Gate: []phase.Check{{Name: "what is left to do", Run: func(ctx context.Context) error {
		if !m.Planning() {
			phase.Tell(ctx, strings.Join(lines(ctx), "\n  "))
		}
		return nil
	}}}}
}

func (m *move) nextSteps(ctx context.Context) []string {
	from, to := m.change.From, m.change.To
	lines := []string{from.String() + " and " + to.String() + " both work now; left to do:"}
	if from.Endpoint.Host == to.Endpoint.Host && from.LoadBalancer.VIP != to.LoadBalancer.VIP {
		lines = append(lines, "point the DNS record of "+to.Endpoint.Host+" at the new balancer")
	}
	if from.Endpoint != to.Endpoint {
		lines = append(lines, "replace every kubeconfig, with ha-install kubeconfig INVENTORY")
	}
	for _, lost := range lostVIPs(m.change) {
		if lost.String() == from.LoadBalancer.IPv6VIP {
			lines = append(lines, "send the clients of "+lost.String()+" to "+cmp.Or(to.LoadBalancer.IPv6VIP, "the new endpoint"))
		} else if len(to.LoadBalancer.Frontends) > 0 {
			lines = append(lines, "send the clients of the frontends to "+to.LoadBalancer.VIP)
		}
	}
	clients, err := m.oldClients(ctx)
	if err != nil {
		clients = []string{"not known: " + err.Error()}
	}
	for _, client := range clients {
		lines = append(lines, "still at the old endpoint: "+client)
	}
	return append(lines, "then run "+finishCommand)
}

func (m *move) lastSteps(context.Context) []string {
	from := m.change.From
	lines := []string{"the endpoint is " + m.change.To.String() + " now; left to do:"}
	idle := slices.DeleteFunc(inventory.DedicatedBalancers(m.Cluster.Spec.Hosts), m.Cluster.Balances)
	if len(idle) > 0 {
		lines = append(lines, "remove "+strings.Join(inventory.HostNames(idle), ", ")+" from the inventory: they balance no more")
	}
	if from.LoadBalancer.Mode == inventory.BalancerExternal {
		lines = append(lines, "if nothing else needs the balancer at "+from.Endpoint.Address()+", stop it: it is not on a host of the inventory")
	}
	return append(lines, "ha-install backup create INVENTORY, because older backups hold the old address")
}
