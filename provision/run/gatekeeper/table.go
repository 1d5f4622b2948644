package gatekeeper

import "slices"

// The verbs that have the same cells in most states.
var (
	upgrades  = []string{"upgrade", "upgrade --reversible", "upgrade back", "upgrade finalize"}
	keys      = []string{"certs rotate-encryption-key", "certs rotate-service-account-key"}
	schedules = []string{"backup schedule", "backup schedule --off"}
	adoption  = []string{"adopt", "adopt --undo"}
)

// verbs have a row. A new one needs a look at every state: it gets that state's "otherwise".
var verbs = slices.Concat(upgrades, keys, schedules, adoption, []string{
	"apply", "replace", "remove", "recover", "restore", "restore objects", "reset",
	"migrate endpoint", "migrate network", "migrate addresses", "certs renew", "certs rotate-ca", "certs turn",
	"reboot", "maintenance begin", "maintenance end", "shutdown", "start", "drill",
	"etcd defragment", "etcd move-leader", "etcd alarms disarm",
})

// The reasons that hold in several states.
const (
	onlyMends     = "it only joins masters, and repairs hosts whose daemons lack a program or a file"
	onlyPrograms  = "it only gives a node back a missing program, without which the migration could not begin"
	onlyJoins     = "it replaces or joins masters, and leaves the other nodes to the operation"
	onlyBalancers = "only a balancer returns, because a node would start among members that are being rebuilt"
	stopsHosts    = "the interrupted operation needs the hosts that it would stop"
	secondChange  = "it would roll a second change over hosts that differ in the first"
)

// table has the action of each verb in each State. A verb refuses only where it would lose data, cause an outage,
// or fail half way. Repairing a host, returning one to service and freeing etcd's space are refused only where
// they would lose data or quorum, or where the inventory or the program is the wrong one.
var table = [States]column{
	NewerRelease: {"A newer release has changed the cluster", []rule{
		runs("certs turn"),
	}, refuses().because("it would damage what the newer release has stored")},

	OtherAddresses: {"The masters have other addresses", []rule{
		leadsOn("migrate addresses"),
		runs("certs turn").and(adoption...),
		limited("recover").because("it runs only while etcd has quorum, because no member can start with another address"),
		refuses("restore").because("it would make members at addresses for which the masters have no certificates"),
		refuses("maintenance begin", "shutdown", "start").because("a master that has moved cannot start again"),
	}, warns()},

	FormerEndpoint: {"The inventory has the endpoint from before a change", []rule{
		leadsOn("migrate endpoint"),
		runs("certs turn").and(adoption...),
		warns("restore", "restore objects", "reset", "drill", "etcd alarms disarm", "etcd defragment"),
		limited("recover").because("it only rebuilds etcd, and joins no master"),
	}, refuses().because("it would take the new endpoint away from its clients, or restart masters behind its back")},

	OtherEndpoint: {"The inventory has another endpoint or VIP", []rule{
		leadsOn("migrate endpoint"),
		runs("certs turn").and(adoption...),
		warns("restore objects", "reset", "etcd alarms disarm", "etcd defragment", "etcd move-leader").and(schedules...),
		limited("migrate addresses").because("the endpoint may change only because it moves with the hosts"),
	}, refuses().because("it would set hosts up for an endpoint that no certificate names, or wait for it in vain")},

	OtherBalancers: {"The inventory has other balancers", []rule{
		leadsOn("migrate endpoint"),
		runs("apply", "replace", "migrate network", "certs turn").and(adoption...),
		limited("migrate addresses").because("the VIP may change only because it moves with the hosts"),
		refuses("remove", "recover", "certs rotate-ca", "maintenance begin", "maintenance end").
			because("it would change other balancers than those that hold the VIP, and the API would be cut off"),
	}, warns()},

	OtherNetworks: {"The inventory has other pod or service networks", []rule{
		leadsOn("migrate network"),
		runs("certs turn").and(adoption...),
		limited("apply").because(onlyPrograms),
		refuses("replace", "recover", "restore", "migrate endpoint", "migrate addresses", "maintenance begin", "maintenance end").and(upgrades...).
			because("it would set hosts up for networks that pods and Services do not use"),
	}, warns()},

	OtherPodNetwork: {"The inventory has another pod network or port", []rule{
		leadsOn("migrate network"),
		runs("certs turn").and(adoption...),
		limited("apply").because(onlyPrograms),
		refuses("replace", "recover", "restore", "migrate endpoint", "migrate addresses", "maintenance begin", "maintenance end").and(upgrades...).
			because("it would set hosts and firewalls up for another pod network, and cut pods off"),
		refuses("certs rotate-ca", "reboot").because("it would wait in vain for the agents of the inventory's pod network"),
	}, warns()},

	UnlistedMaster: {"The inventory lacks a master that runs", []rule{
		runs("certs turn").and(adoption...),
		warns("restore objects", "reset", "etcd alarms disarm", "etcd defragment", "etcd move-leader").and(schedules...),
	}, refuses().because("it would cut that master off, or leave it with other data")},

	AddressChange: {"A change of addresses was interrupted", []rule{
		leadsOn("migrate addresses"),
		runs("reset", "certs turn"),
		warns("certs renew", "etcd alarms disarm"),
		limited("recover").because("it only resumes a rebuild of etcd that the change has begun"),
		limited("maintenance end").because(onlyBalancers),
	}, refuses().because("members know each other at different addresses, so a start or a write could split etcd")},

	Restore: {"A restore or a recovery was interrupted", []rule{
		leadsOn("restore", "recover", "migrate addresses"),
		runs("reset"),
		warns("etcd alarms disarm"),
		limited("certs renew").because("it only writes files, and restarts nothing"),
		limited("maintenance end").because(onlyBalancers),
	}, refuses().because("members of two clusters may run, so its writes could be lost")},

	Reset: {"A reset was interrupted", []rule{
		leadsOn("reset"),
		runs("certs turn").and(adoption...),
		refuses("migrate addresses", "maintenance begin", "maintenance end", "shutdown", "start").
			because("it would stop or start masters whose data is being moved aside"),
	}, warns()},

	Shutdown: {"The cluster was shut down", []rule{
		leadsOn("shutdown", "start"),
		runs("reset", "migrate addresses", "certs turn", "adopt"),
		limited("apply").because(onlyMends),
		limited("replace").because(onlyJoins),
		refuses("migrate endpoint", "migrate network", "certs rotate-ca", "reboot", "maintenance begin", "drill", "restore objects").and(keys...).and(upgrades...).
			because("it would wait for pods that no Node takes"),
		refuses("adopt --undo").because("it would leave the Nodes cordoned"),
	}, warns()},

	Upgrade: {"An upgrade was interrupted", []rule{
		leadsOn(upgrades...),
		runs("reset", "certs turn").and(adoption...),
		limited("apply").because(onlyMends),
		limited("replace", "recover").because(onlyJoins),
		refuses("migrate endpoint", "migrate network", "certs renew", "certs rotate-ca").and(keys...).because(secondChange),
		refuses("reboot", "maintenance begin", "shutdown").because(stopsHosts),
		refuses("etcd move-leader").and(schedules...).because("it relies on masters that may be down or half upgraded"),
	}, warns()},

	CAFinish: {"The end of a CA rotation was interrupted", []rule{
		leadsOn("certs rotate-ca"),
		runs("reset", "certs turn").and(adoption...),
		limited("certs renew", "migrate endpoint").because("it issues no certificate that running members would reject"),
		refuses("migrate network").and(upgrades...).because(secondChange),
		refuses("maintenance begin", "shutdown").because(stopsHosts),
	}, warns()},

	EndpointChange: {"A change of the endpoint was interrupted", []rule{
		leadsOn("migrate endpoint"),
		runs("reset", "certs turn").and(adoption...),
		limited("apply").because(onlyMends),
		limited("replace", "recover").because(onlyJoins),
		limited("certs renew").because("it runs only if a renewal cannot wait, because it may cut nodes off from the old endpoint"),
		limited("reboot").because("it starts no standby balancer with the old VIP"),
		refuses("migrate network", "certs rotate-ca").and(keys...).and(upgrades...).because(secondChange),
		refuses("maintenance begin", "shutdown").because(stopsHosts),
	}, warns()},

	AddIPv6:      duringNetworkChange("Adding IPv6 was interrupted"),
	MoveToCilium: duringNetworkChange("The move to Cilium was interrupted"),

	Reboot: {"A reboot was interrupted", []rule{
		leadsOn("reboot"),
		runs("reset", "certs turn").and(adoption...),
	}, warns()},

	CARotation: {"New CAs wait for the second run", []rule{
		leadsOn("certs rotate-ca"),
		limited("migrate endpoint").because("it runs only if no certificate needs another name, which takes a single CA"),
	}, runs()},

	EndpointMoved:     {"A new endpoint waits for the second run", []rule{leadsOn("migrate endpoint")}, runs()},
	SecretsKey:        {"A new key for Secrets waits for the second run", []rule{leadsOn("certs rotate-encryption-key")}, runs()},
	TokenKey:          {"A new key for tokens waits for the second run", []rule{leadsOn("certs rotate-service-account-key")}, runs()},
	ReversibleUpgrade: {"A reversible upgrade waits for a decision", []rule{leadsOn(upgrades...)}, runs()},

	MasterOut: {"A master is out of service", []rule{
		leadsOn("maintenance end"),
		runs("reset", "migrate addresses", "certs turn", "adopt"),
		warns("restore objects", "start", "etcd alarms disarm", "etcd move-leader"),
		limited("apply", "replace", "remove", "recover", "reboot", "maintenance begin", "shutdown").
			because("it runs only if it is about that master, or takes no second one out of quorum"),
		limited("etcd defragment").
			because("it runs once that master is started again, because it blocks each member in turn, which would cost quorum"),
	}, refuses().because("it must reach every master, or would take a second one down")},

	HostOut: {"A worker or a balancer is out of service", []rule{
		leadsOn("maintenance end"),
		runs("reset", "migrate addresses", "certs turn", "adopt"),
		refuses("migrate endpoint", "migrate network", "certs rotate-ca", "certs rotate-service-account-key", "adopt --undo").
			because("that host would miss the change, and be cut off when it returns"),
		refuses("drill").because("its fault could hit the only host that is left for that work"),
	}, warns()},
}

func duringNetworkChange(heading string) column {
	return column{heading, []rule{
		leadsOn("migrate network"),
		runs("reset", "certs turn").and(adoption...),
		limited("apply").because(onlyMends),
		limited("replace", "recover").because(onlyJoins),
		refuses("migrate endpoint", "certs rotate-ca").and(upgrades...).because(secondChange),
		refuses("maintenance begin", "shutdown").because(stopsHosts),
	}, warns()}
}
