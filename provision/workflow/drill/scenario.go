package drill

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

// Scenario is one failure.
type Scenario struct {
	Name string
	// Fails says what fails, Mitigates what keeps that from being an outage.
	Fails, Mitigates string
	// kind and process are arguments of the injection script.
	kind, process string
	// leads is the component whose leader is the target; "" for the balancer.
	leads  string
	zone   string // whose hosts are all targets; "" for one host
	worker bool   // the target is a worker
}

// The components that elect a leader, named after their leases if they have one.
const (
	Etcd              = "etcd"
	Scheduler         = "kube-scheduler"
	ControllerManager = "kube-controller-manager"
)

// Kinds of injections.
const (
	kindComponent = "component"
	kindMaster    = "master"
	kindPartition = "partition"
	kindBalancer  = "balancer"
)

var scenarios = []Scenario{
	{Name: "apiserver", kind: kindComponent, process: "kube-apiserver", leads: Etcd,
		Fails:     "the API server beside etcd's leader is killed and stays away",
		Mitigates: "the balancers' health checks and their redispatch send clients to the other API servers"},
	{Name: "etcd", kind: kindComponent, process: "etcd", leads: Etcd,
		Fails:     "etcd's leader is killed and stays away",
		Mitigates: "the other voters are a quorum and elect a leader; the API server without its etcd leaves the balancers"},
	{Name: "scheduler", kind: kindComponent, process: "kube-scheduler", leads: Scheduler,
		Fails:     "the scheduler that leads is killed and stays away",
		Mitigates: "another scheduler takes the lease when it expires; running pods are not affected"},
	// The kernel keeps 15 bytes of a process's name.
	{Name: "controller-manager", kind: kindComponent, process: "kube-controller", leads: ControllerManager,
		Fails:     "the controller-manager that leads is killed and stays away",
		Mitigates: "another controller-manager takes the lease when it expires; running pods are not affected"},
	{Name: "master", kind: kindMaster, leads: Etcd,
		Fails:     "the whole master that leads etcd is off",
		Mitigates: "quorum of the other voters, health checks of the balancers, leases of scheduler and controller-manager"},
	{Name: "partition", kind: kindPartition, leads: Etcd,
		Fails:     "the master that leads etcd is cut off from the other masters",
		Mitigates: "the majority elects a leader; the API server without quorum is not ready and leaves the balancers"},
	{Name: "balancer", kind: kindBalancer,
		Fails:     "the balancer that holds the virtual IP is off",
		Mitigates: "keepalived on another balancer takes the virtual IP"},
}

// Choices returns the names that Select takes, in run order.
func Choices() []string { return append(Names(), workerScenario.Name) }

// Names returns the names of the default scenarios, in run order.
func Names() []string {
	var names []string
	for _, s := range scenarios {
		names = append(names, s.Name)
	}
	return names
}

// Select returns the named scenarios in run order, or the default ones if names is empty.
func Select(names []string) ([]Scenario, error) {
	for _, name := range names {
		if !slices.Contains(Choices(), name) {
			return nil, fmt.Errorf("there is no scenario %q; there are %s", name, strings.Join(Choices(), ", "))
		}
	}
	if len(names) == 0 {
		names = Names()
	}
	all := append(slices.Clone(scenarios), workerScenario)
	return slices.DeleteFunc(all, func(s Scenario) bool { return !slices.Contains(names, s.Name) }), nil
}

// Facts is the cluster state that Choose uses.
type Facts struct {
	Masters   []string
	Leaders   map[string]string // component (Etcd, ...) -> its leader's host
	VIPHolder string            // the balancer that has the virtual IP; "" for none
	Balancers []string          // hosts that run the managed HAProxy and keepalived
	Workers   []string          // those that take any pod
	noImage   bool              // for the test pods
	verdict   quorum.Verdict
	local     bool // every node has its own balancer
}

// Target is the host that a scenario disrupts.
type Target struct {
	Host string
	Why  string // why the host was chosen
	// LeftOut says why there is no target; the other fields are then empty.
	LeftOut string
	// Votes means that etcd may lose this host's vote during the scenario.
	Votes bool
	// Leads lists the disrupted components that the host leads. Other hosts must take them over.
	Leads []string
}

// minMasters is how many it takes to lose one and keep quorum.
const minMasters = 3

// Choose finds the host where the scenario matters most.
func (s Scenario) Choose(f Facts) Target {
	if s.kind == kindBalancer {
		return s.chooseBalancer(f)
	}
	if s.worker {
		return s.chooseWorker(f)
	}
	if len(f.Masters) < minMasters {
		return Target{LeftOut: fmt.Sprintf("%d masters cannot lose one", len(f.Masters))}
	}
	host := f.Leaders[s.leads]
	if !slices.Contains(f.Masters, host) {
		return Target{LeftOut: "no master of the inventory leads " + s.leads}
	}
	t := Target{Host: host, Why: "it leads " + s.leads, Votes: s.disruptsEtcd()}
	for _, what := range s.disrupts() {
		if f.Leaders[what] == host {
			t.Leads = append(t.Leads, what)
		}
	}
	return t
}

func (s Scenario) chooseBalancer(f Facts) Target {
	switch {
	case f.local:
		return Target{LeftOut: "each node has its own balancer, so there is no virtual IP to take over"}
	case len(f.Balancers) == 0:
		return Target{LeftOut: "the inventory has no managed balancer"}
	case len(f.Balancers) == 1:
		return Target{LeftOut: "there is only one balancer, so none can take over"}
	case f.VIPHolder == "":
		return Target{LeftOut: "no balancer holds the virtual IP"}
	}
	return Target{Host: f.VIPHolder, Why: "it holds the virtual IP"}
}

// disrupts returns the components that the target can no longer lead.
func (s Scenario) disrupts() []string {
	switch {
	case s.kind == kindMaster || s.kind == kindPartition:
		return []string{Etcd, Scheduler, ControllerManager}
	case s.process == "etcd":
		return []string{Etcd}
	case s.process == "kube-scheduler", s.process == "kube-controller":
		return []string{s.leads}
	}
	return nil
}

func (s Scenario) disruptsEtcd() bool { return slices.Contains(s.disrupts(), Etcd) }

// HostIsOff reports whether the scenario can run by powering off the host.
func (s Scenario) HostIsOff() bool { return s.kind == kindMaster }

// HostNetwork holds the network details that the injection script needs.
type HostNetwork struct {
	VIP     string   // "" without one
	ipv6VIP string   // that moves with it
	SSHPort int      // that stays open
	Masters []string // addresses of the other masters
	Others  []string // addresses of all other hosts of the cluster
}

// Arguments returns the scenario's arguments for StartCommand.
func (s Scenario) Arguments(p HostNetwork) []string {
	vip := strings.TrimSpace(p.VIP + " " + p.ipv6VIP)
	if vip == "" {
		vip = "-"
	}
	port := fmt.Sprint(p.SSHPort)
	switch s.kind {
	case kindComponent:
		return []string{s.kind, s.process}
	case kindPartition:
		return append([]string{s.kind, port}, p.Masters...)
	case kindMaster:
		return append([]string{s.kind, vip, port}, p.Others...)
	default:
		return []string{s.kind, vip}
	}
}
