package apply

import (
	"cmp"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/endpoint"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/check/safeguard"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/decay"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/provision/step/rejoin"
	"github.com/ha-install/ha-install/provision/workflow/timers"
)

// Hooks are the stages that a workflow adds to an install, in their order, and what it does differently.
// What follows the install needs no hook: the workflow appends it.
type Hooks struct {
	AfterMarking, BeforeBalancers, BeforeInit, BeforeJoin, BeforePods, BeforeDataPath phase.List
	// Init, if set, takes the place of the step that runs kubeadm init.
	Init *phase.Phase
	// DataPathCleanup is how long to wait until the pods and the namespace of the data path's check are gone.
	DataPathCleanup time.Duration
	Migration       Migration
}

// Migration names the settings that the hooks change, and in which the cluster may therefore differ from the inventory.
type Migration struct {
	PodNetwork bool // the nodes move from another pod network to the inventory's
	AddsIPv6   bool // the cluster gets the inventory's IPv6 networks; the caller has compared the settings
	// FormerEndpoint is the inventory with that endpoint, if the hooks take it out of restored data.
	FormerEndpoint *inventory.Cluster
}

// Stages lists the steps from whatever the survey found to a verified cluster. It leaves out the timers that this
// machine cannot set up, which lacks names.
//
// A new step here runs in apply, in a restore to new hosts, and in migrate endpoint and migrate network. Through
// AfterRepair it also runs in replace, recover and migrate addresses. A step that only apply may run, such as the
// addons, belongs in ownStages. While another operation is interrupted, apply and AfterRepair run joinOnly instead.
// Before either list, apply repairs the nodes whose daemons cannot start, because that needs no quorum.
func Stages(k *node.Kit, lacks timers.Lacks, hooks Hooks) phase.List {
	return install{Kit: k, lacks: lacks, hooks: hooks}.stages()
}

// install is one pass through the steps of Stages.
type install struct {
	*node.Kit
	lacks timers.Lacks
	hooks Hooks

	// Only apply itself sets these.
	checks    []phase.Check // must pass before a running cluster is changed
	workloads cordon.Patience
	decayed   map[string]decay.Finding
	rollsOut  bool // changed settings follow these steps
}

func (in install) stages() phase.List {
	k, c := in.Kit, in.Cluster
	masters := c.ControlPlanes()
	running, bare := k.SplitByInService(c.Nodes())
	hardens := len(masters) >= controlplane.MinMastersToHarden
	var dns podnetwork.DNSRollout
	return phase.List{}.
		Step(node.Preflight(k, preflight.Options{Balancers: true, AddsIPv6: in.hooks.Migration.AddsIPv6})).
		Append(foreignFiles(k, in.rollsOut)...).
		Append(in.checkAndMark()...).
		Append(in.hooks.AfterMarking...).
		Append(phase.Together(k.InParallel(c.Spec.Hosts, node.InstallSoftware), phase.One(node.EnsureSecrets(k)))).
		Append(node.PreflightAgain(k)...).
		Append(node.Clocks(k)...).
		Append(phase.InParallel(bare, func(ih inventory.Host) phase.Phase { return node.Configure(k, ih) })).
		AppendNonEmpty(liftStrayHolds(k)).
		AppendNonEmpty(k.InSequence(where(k, c.ControlPlanes(), needsNode), node.Repair)). // later steps wait for these Nodes
		AppendNonEmpty(k.InParallel(k.LeftBehind(), catchUpWithCA)).                       // after the secrets, before the markers name the CA
		Append(reconfigureNodes(k, running)).
		AppendWhen(k.Established, k.InParallel(c.Nodes(), node.Images)).
		Append(rejoin.CatchUp(k)...).
		Append(phase.Together(k.InParallel(masters, node.PushSecrets), phase.One(node.ShareIdentity(k)))).
		Append(k.InParallel(masters, node.MarkCAFingerprint)).
		Append(k.InParallel(append(c.Workers(), inventory.DedicatedBalancers(c.Spec.Hosts)...), node.MarkCAFingerprint)).
		Append(in.hooks.BeforeBalancers...).
		Append(in.balancersAndFirstMaster()...).
		Append(in.hooks.BeforeJoin...).
		// Pods without a network back off for 10 s or more, so it comes early. It stays apart from restarts, because
		// stopping a kubelet while it creates a sandbox costs 13 s.
		Step(podnetwork.InstallPlugin(k)).
		Append(k.InSequence(k.JoiningMasters(), controlplane.Join)).
		Append(k.InParallel(masters, node.MarkEstablished)).
		StepWhen(k.Established, balancer.ReadmitAll(k.Session)). // an interrupted run may have left a master drained
		StepWhen(hardens, controlplane.StoreClusterStateAfterInit(k)).
		AppendWhen(hardens, controlplane.HardenAllEtcd(k, masters)).
		AppendNonEmpty(k.InParallel(where(k, c.Workers(), needsNode), node.Repair)). // kubelets register through the balancers
		Append(k.InParallel(c.Workers(), node.JoinWorker)).
		// Every kubelet has started. Until this step, the API servers give no logs of a new one's pods.
		Append(node.ServingCertStage(k, node.NotAdopted(k), node.ServingCertRule{SelfSigned: true})).
		Append(labels(k, in.workloads)...).
		AppendNonEmpty(repairNetwork(k)).
		Append(podnetwork.AwaitPlugin(k.Session)...).
		Append(decay.Stages(k.Session, in.decayed, k.ProbeImage())...). // after the other repairs, which may remove the cause
		Step(node.DeleteLeftoverTokens(k.Session)).
		Step(verifyAndReportUnlisted(k)).
		Append(node.CloseFirewalls(k)...).
		Append(in.hooks.BeforePods...).
		AppendNonEmpty(phase.Chain(podnetwork.PinIPv6(k.Session)...)).
		Step(dns.Begin(k.Session)). // after verify: every node has its pod network
		StepWhen(!newCluster(k), podnetwork.ReconcilePolicy(k, false)).
		Append(in.hooks.BeforeDataPath...).
		Append(in.dataPathAndTimers()...). // before the last check: broken pods must not prevent backups
		Step(verifyPods(k, &dns))
}

// foreignFiles checks the masters that will start with the inventory's flags. Those that join an adopted cluster get such
// files from the others.
func foreignFiles(k *node.Kit, rollsOut bool) phase.List {
	masters, bare := k.SplitByInService(k.Cluster.ControlPlanes())
	if !rollsOut {
		masters = nil
	}
	if !k.Cluster.IsAdopted() {
		masters = append(masters, bare...)
	}
	check := phase.Phase{Name: "files", Gate: []phase.Check{safeguard.HaveForeignFiles(k.Session, masters)}}
	return phase.List{}.StepWhen(len(masters) > 0 && len(safeguard.ForeignFiles(k.Cluster)) > 0, check)
}

func (in install) checkAndMark() phase.List {
	firewalls, mark := node.OpenFirewalls(in.Kit), in.InParallel(in.Cluster.Spec.Hosts, node.MarkOwned)
	if !in.Established {
		return phase.List{mark}.Append(firewalls...)
	}
	return phase.List{}.
		Append(firewalls...). // a closed one may be why the cluster is not healthy
		Step(checkExistingCluster(in)).
		Append(mark)
}

// balancersAndFirstMaster sets up the balancers, and creates the cluster if there is none. Only the first
// master's images delay that: the other nodes get theirs meanwhile.
func (in install) balancersAndFirstMaster() phase.List {
	k := in.Kit
	if k.Established {
		return append(balancer.Stages(k), k.InParallel(k.JoiningMasters(), controlplane.Prepare))
	}
	kubeadmInit := cmp.Or(in.hooks.Init, new(controlplane.Init(k)))
	return phase.StartTogether(balancer.Stages(k), phase.List{}.Step(node.Images(k, k.First))).
		Append(in.hooks.BeforeInit...).
		Append(phase.Together(phase.One(*kubeadmInit), prepareOthers(k, in.lacks))).
		StepWhen(newCluster(k), podnetwork.ReconcilePolicy(k, true)).
		Step(node.MarkEstablished(k, k.First)).
		StepWhen(k.ExternalBalancer(), endpoint.VerifyExternalBalancer(k.Session))
}

// prepareOthers makes the nodes of a new cluster ready to join its first master. The program of the masters'
// timers travels meanwhile, so that the install does not wait for it at its end.
func prepareOthers(k *node.Kit, lacks timers.Lacks) phase.Stage {
	each := phase.List{phase.Chain(lacks.SendProgram(k, k.First)...)}
	for _, ih := range k.JoiningMasters() {
		each = each.Append(phase.Chain(node.Images(k, ih), controlplane.Prepare(k, ih)).Then(lacks.SendProgram(k, ih)...))
	}
	return phase.Together(each.Append(k.InParallel(k.Cluster.Workers(), node.Images))...)
}

// dataPathAndTimers lets a new cluster get its backup timers while the check of the data path waits for pods.
func (in install) dataPathAndTimers() phase.List {
	dataPath := phase.List{}.Step(podnetwork.VerifyDataPathAndCleanUp(in.Kit, in.hooks.DataPathCleanup))
	if in.Established || in.Cluster.Spec.Backup.Schedule == "" {
		return dataPath.Append(in.lacks.Stages(in.Kit)...)
	}
	return phase.StartTogether(dataPath, in.lacks.Stages(in.Kit))
}

// newCluster reports whether the run creates an empty cluster.
func newCluster(k *node.Kit) bool { return !k.Established && !k.StartsFromBackup() }
