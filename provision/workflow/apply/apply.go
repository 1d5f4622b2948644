package apply

import (
	"context"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/endpoint"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/remote/look"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/addons"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/decay"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/provision/step/rejoin"
	"github.com/ha-install/ha-install/provision/workflow/timers"
	"github.com/ha-install/ha-install/templates/timing"
)

// Workflow converges the hosts on the inventory. It installs and verifies a cluster,
// finishes an interrupted run, or changes nothing. It goes on without a few bad workers,
// and names them in its error.
func Workflow() session.Workflow { return WorkflowWith(Options{}) }

// Options are what apply takes beside the inventory.
type Options struct {
	Consent   addons.Consent  // to what may be deleted
	Workloads cordon.Patience // for the pods that leave a Node before it gets a taint
}

// WorkflowWith is Workflow with options.
func WorkflowWith(o Options) session.Workflow {
	return session.Workflow{Verb: "apply", Open: func(ctx context.Context, s *session.Session) (session.Job, error) {
		s.AllowDropouts()
		k, err := node.Open(ctx, s)
		if err != nil {
			return session.Job{}, err
		}
		missing, err := readOptional(ctx, k)
		first := &opening{Kit: k}
		return session.Job{
			Asks:         func(ctx context.Context, ih inventory.Host, q *look.Questions) { asks(ctx, k, ih, q) },
			WarmUp:       first.warmUp,
			Begin:        first.begin,
			Safe:         func() bool { return first.urgent.joins || len(first.urgent.steps) > 0 },
			KeepsMasters: func() bool { return len(bareMasters(k)) == 0 },
			Stages:       func() []phase.Stage { return first.urgent.before(ownStages(first, o, missing)) },
			Inputs:       k.PlanInputs,
		}, err
	}}
}

func ownStages(first *opening, o Options, missing unavailable) []phase.Stage {
	k := first.Kit
	switch limited := k.Admission().Limit != nil; {
	case limited && first.urgent.joins:
		return append(joinOnly(k, missing.lacks), phase.One(notApplied(k)))
	case limited:
		return []phase.Stage{phase.One(notApplied(k))}
	}
	var hooks Hooks
	if missing.addons == nil { // otherwise all addons would seem to be dropped
		hooks = withAddons(k, o.Consent)
	}
	hooks.workloads, hooks.Lacks, hooks.decayed = o.Workloads, missing.lacks, first.decayed
	if first.bypassLeft {
		hooks.Last = append([]phase.Stage{phase.One(endBypass(k))}, hooks.Last...)
	}
	return lookingAhead(k, append(Stages(k, hooks.liftingCordons(k, first.staleCordons)), missing.stages()...))
}

// slowPreflight is far more than a preflight takes, unless a host is overwhelmed by the look-ahead.
const slowPreflight = 10 * time.Second

// lookingAhead checks all steps side by side if the survey found every host in the cluster.
func lookingAhead(k *node.Kit, stages []phase.Stage) []phase.Stage {
	if _, bare := k.SplitByInService(k.Remaining(k.Cluster.Nodes())); !k.Established || len(bare) > 0 {
		return stages
	}
	stages, end := phase.LookAhead(stages, k.Session, timing.ForHosts(slowPreflight, len(k.Cluster.Spec.Hosts)))
	k.Defer(end)
	return stages
}

// withAddons is only for apply: a repair must neither wait for addons, nor remove any. They come
// last, unless one of them may be the pod network.
func withAddons(k *node.Kit, consent addons.Consent) Hooks {
	consented, stages, last := addons.StepsOfRun(k, consent, isApplied(k, k.Admission().Applied))
	if k.Cluster.Spec.Network.CNI.Plugin == inventory.CNINone {
		return Hooks{Checks: []phase.Check{consented}, BeforePods: stages, Last: last}
	}
	return Hooks{Checks: []phase.Check{consented}, Last: append(stages, last...)}
}

// Hooks are the steps that a workflow adds to an install.
type Hooks struct {
	AfterMarking, BeforeBalancers, BeforeInit, BeforeJoin, BeforePods, Last []phase.Stage
	// BeforeProof follows the last change to the network's pods, and precedes the proof of the data path.
	BeforeProof []phase.Stage
	// ProofCleanup is how long to wait until the pods and the namespace of that proof are gone.
	ProofCleanup time.Duration
	// Checks must pass before a running cluster is changed.
	Checks []phase.Check
	// MovesNetwork means that BeforeJoin takes the nodes from another pod network to the inventory's.
	MovesNetwork bool
	// AddsIPv6 means that the hooks give the cluster the inventory's IPv6 networks. The caller has compared the settings.
	AddsIPv6 bool
	// EndsEndpoint is the inventory with the former endpoint, if the hooks take that out of restored data.
	EndsEndpoint *inventory.Cluster
	// Lacks lets a repair finish without the timers that this machine cannot set up.
	Lacks timers.Lacks
	// WrapInit, if set, adapts the phase that runs kubeadm init.
	WrapInit func(phase.Phase) phase.Phase

	workloads cordon.Patience
	decayed   map[string]decay.Finding
}

// Stages lists the steps from whatever the survey found to a verified cluster.
func Stages(k *node.Kit, hooks Hooks) []phase.Stage {
	var dns podnetwork.DNSRollout
	return slices.Concat(
		checkAndMark(k, hooks),
		hooks.AfterMarking,
		prepareHosts(k),
		hooks.BeforeBalancers,
		firstMaster(k, hooks),
		hooks.BeforeJoin,
		otherMasters(k),
		workers(k, hooks),
		hooks.BeforePods,
		pods(k, &dns),
		hooks.BeforeProof,
		proofAndTimers(k, hooks), // before the last check: broken pods must not prevent backups
		[]phase.Stage{phase.One(verifyPods(k, &dns))},
		hooks.Last,
	)
}

func checkAndMark(k *node.Kit, hooks Hooks) []phase.Stage {
	stages := []phase.Stage{phase.One(node.Preflight(k, preflight.Options{Balancers: true, AddsIPv6: hooks.AddsIPv6}))}
	if k.Established { // firewalls first: a closed one may be why the cluster is not healthy
		agree := checkExistingCluster(k, hooks)
		agree.Gate = append(agree.Gate, hooks.Checks...)
		return slices.Concat(stages, node.OpenFirewalls(k), []phase.Stage{phase.One(agree), k.InParallel(k.Cluster.Spec.Hosts, node.MarkOwned)})
	}
	return slices.Concat(stages, []phase.Stage{k.InParallel(k.Cluster.Spec.Hosts, node.MarkOwned)}, node.OpenFirewalls(k))
}

func prepareHosts(k *node.Kit) []phase.Stage {
	c := k.Cluster
	running, bare := k.SplitByInService(c.Nodes())
	stages := slices.Concat([]phase.Stage{
		phase.Together(k.InParallel(c.Spec.Hosts, node.InstallSoftware), phase.One(node.EnsureSecrets(k))),
	}, node.PreflightAgain(k), []phase.Stage{
		phase.InParallel(bare, func(ih inventory.Host) phase.Phase { return node.Configure(k, ih) }),
	}, liftStrayHolds(k), repairEarly(k), []phase.Stage{reconfigureNodes(k, running)})
	if k.Established {
		stages = append(stages, k.InParallel(c.Nodes(), node.Images))
	}
	return append(append(stages, rejoin.CatchUp(k)...),
		phase.Together(k.InParallel(c.ControlPlanes(), node.PushSecrets), phase.One(node.ShareIdentity(k))),
		k.InParallel(c.ControlPlanes(), node.MarkCAFingerprint),
		k.InParallel(append(c.Workers(), inventory.DedicatedBalancers(c.Spec.Hosts)...), node.MarkCAFingerprint),
	)
}

// firstMaster sets up the balancers, and creates the cluster if there is none. Only the first
// master's images delay that: the other nodes get theirs meanwhile.
func firstMaster(k *node.Kit, hooks Hooks) []phase.Stage {
	if k.Established {
		return append(balancer.Stages(k), k.InParallel(k.JoiningMasters(), controlplane.Prepare))
	}
	first := controlplane.Init(k)
	if hooks.WrapInit != nil {
		first = hooks.WrapInit(first)
	}
	stages := balancer.Stages(k)
	stages[0] = phase.Together(stages[0], phase.One(node.Images(k, k.First)))
	stages = append(append(stages, hooks.BeforeInit...), phase.Together(phase.One(first), prepareOthers(k, hooks.Lacks)))
	if newCluster(k) {
		stages = append(stages, phase.One(podnetwork.ReconcilePolicy(k, true)))
	}
	stages = append(stages, phase.One(node.MarkEstablished(k, k.First)))
	if k.ExternalBalancer() {
		stages = append(stages, phase.One(endpoint.VerifyExternalBalancer(k.Session)))
	}
	return stages
}

// prepareOthers makes the nodes of a new cluster ready to join its first master. The program of the masters'
// timers travels meanwhile, so that the install does not wait for it at its end.
func prepareOthers(k *node.Kit, lacks timers.Lacks) phase.Stage {
	each := []phase.Stage{phase.Chain(lacks.SendProgram(k, k.First)...)}
	for _, ih := range k.JoiningMasters() {
		ready := []phase.Phase{node.Images(k, ih), controlplane.Prepare(k, ih)}
		each = append(each, phase.Chain(append(ready, lacks.SendProgram(k, ih)...)...))
	}
	return phase.Together(append(each, k.InParallel(k.Cluster.Workers(), node.Images))...)
}

// otherMasters keeps the network's setup apart from restarts: stopping a kubelet while it creates a
// sandbox costs 13 s.
func otherMasters(k *node.Kit) []phase.Stage {
	masters := k.Cluster.ControlPlanes()
	stages := []phase.Stage{
		phase.One(podnetwork.InstallPlugin(k)), // early: pods without a network back off for 10 s or more
		k.InSequence(k.JoiningMasters(), controlplane.Join),
		k.InParallel(masters, node.MarkEstablished),
	}
	if k.Established { // an interrupted run may have left a master drained
		stages = append(stages, phase.One(balancer.ReadmitAll(k.Session)))
	}
	if len(masters) >= controlplane.MinMastersToHarden {
		stages = append(stages,
			phase.One(controlplane.StoreClusterStateAfterInit(k)),
			controlplane.HardenAllEtcd(k, masters),
		)
	}
	return stages
}

func workers(k *node.Kit, hooks Hooks) []phase.Stage {
	return slices.Concat(repairWorkers(k), []phase.Stage{
		k.InParallel(k.Cluster.Workers(), node.JoinWorker),
	}, labels(k, hooks.workloads), repairNetwork(k), podnetwork.AwaitPlugin(k.Session), repairDecay(k, hooks.decayed), []phase.Stage{
		phase.One(node.DeleteLeftoverTokens(k.Session)),
		phase.One(verifyAndReportUnlisted(k)),
		node.ServingCertStage(k, node.NotAdopted(k), node.ServingCertRule{SelfSigned: true}), // after verify: every kubelet has started
	})
}

func pods(k *node.Kit, dns *podnetwork.DNSRollout) []phase.Stage {
	var stages []phase.Stage
	for _, p := range podnetwork.PinIPv6(k.Session) {
		stages = append(stages, phase.One(p))
	}
	stages = append(stages, phase.One(dns.Begin(k.Session))) // after verify: every node has its pod network
	if !newCluster(k) {
		stages = append(stages, phase.One(podnetwork.ReconcilePolicy(k, false)))
	}
	return stages
}

// proofAndTimers lets a new cluster get its backup timers while the proof of the data path waits for pods.
func proofAndTimers(k *node.Kit, hooks Hooks) []phase.Stage {
	proof, timers := phase.One(podnetwork.VerifyDataPathAndCleanUp(k, hooks.ProofCleanup)), hooks.Lacks.Stages(k)
	if k.Established || k.Cluster.Spec.Backup.Schedule == "" {
		return append([]phase.Stage{proof}, timers...)
	}
	return append([]phase.Stage{phase.Together(proof, timers[0])}, timers[1:]...)
}

// newCluster reports whether the run creates an empty cluster.
func newCluster(k *node.Kit) bool { return !k.Established && !k.StartsFromBackup() }
