package reboot

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	admissionv1 "k8s.io/api/admissionregistration/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/admission"
	"github.com/ha-install/ha-install/provision/kube/unlisted"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/applied"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/rejoin"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/templates/timing"
)

// ShutdownOptions configure Shutdown and Start.
type ShutdownOptions struct {
	Without    []string // hosts of any role; Shutdown includes those that answer
	Backup     snapshot.Options
	PodTimeout time.Duration // for the pods with volumes to end
	Workloads  cordon.Patience
	// Timeout is how long AwaitHosts waits.
	Timeout time.Duration
}

// wholeCluster is one run of Shutdown or Start.
type wholeCluster struct {
	*node.Kit
	ShutdownOptions
	drainer *cordon.Drainer
}

func openCluster(s *session.Session, o ShutdownOptions) *wholeCluster {
	drainer := &cordon.Drainer{Session: s, Owner: gatekeeper.ShutdownCordon, Options: kube.DrainOptions{Timeout: o.PodTimeout}, Workloads: o.Workloads}
	return &wholeCluster{&node.Kit{Session: s}, o, drainer}
}

func (c *wholeCluster) requireHosts() error {
	err := c.RequireAll()
	if away, is := errors.AsType[*session.UnreachableError](err); is {
		away.Run = "bring them back, or run the same command with --leave-out " + strings.Join(slices.Sorted(maps.Keys(c.Down())), ",")
	}
	return err
}

// Shutdown backs the cluster up, stops it in a safe order and powers its hosts off. It parks no manifest and
// disables no unit, so power alone brings the control plane back.
func Shutdown(o ShutdownOptions) session.Workflow {
	return session.Workflow{Verb: "shutdown", Open: func(ctx context.Context, s *session.Session) (session.Job, error) {
		begun := hasBegun(ctx, s)                // the hosts that are off have had their turn then
		for name := range maps.Clone(s.Down()) { // one that answers is included even if it was named: it would be left running
			if begun || slices.Contains(o.Without, name) {
				s.GoOnWithout(name, session.ErrLeftOutByName.Error())
			}
		}
		c := openCluster(s, o)
		var stages []phase.Stage
		begin := func(ctx context.Context) (err error) {
			stages, err = c.shutDown(ctx)
			return err
		}
		return session.Job{Begin: begin, KeepsMasters: func() bool { return true }, Stages: func() []phase.Stage { return stages }}, c.requireHosts()
	}}
}

// hasBegun reports whether a shutdown is unfinished. The survey reports the masters that cannot be read.
func hasBegun(ctx context.Context, s *session.Session) bool {
	if len(s.Down()) == 0 { // it makes no difference
		return false
	}
	read := func(ctx context.Context, ih inventory.Host, h host.Host) (gatekeeper.Host, error) {
		return gatekeeper.ReadHost(ctx, h, ih.Role)
	}
	masters, _ := session.Gather(ctx, s, s.Connected(s.Cluster.ControlPlanes()), read)
	return gatekeeper.Find(s.Cluster, gatekeeper.Reading{Hosts: masters}).Has(gatekeeper.Shutdown)
}

func (c *wholeCluster) survey(ctx context.Context) error {
	if err := c.Survey(ctx); err != nil {
		return err
	}
	if !c.Established {
		return &failure.ConflictError{What: "there is no cluster on the hosts of the inventory", Why: "no master is marked as part of it", Run: "ha-install status INVENTORY"}
	}
	rejoin.GoOnWithoutBare(c.Kit, c.Cluster.Spec.Hosts)
	return nil
}

func (c *wholeCluster) shutDown(ctx context.Context) (stages []phase.Stage, _ error) {
	if err := c.survey(ctx); err != nil {
		return nil, err
	}
	masters, resumes := c.Cluster.ControlPlanes(), c.Admission().Has(gatekeeper.Shutdown)
	if !resumes {
		stages = []phase.Stage{phase.Chain(c.ready(), snapshot.KeepBackupOnMasters(c.Session, c.Backup, "shutdown", nil))}
	}
	if _, err := c.AnyAPI(ctx); err == nil || !resumes { // else an earlier run has got past the pods
		stages = append(stages, phase.Chain(c.recordShutdown(), c.drainer.CordonAll(), c.drainer.StopPodsWithVolumes()))
	}
	bastions := findBastions(ctx, c.Session)
	isBastion := func(ih inventory.Host) bool { return slices.Contains(bastions, ih.Name) }
	butBastions := func(hosts []inventory.Host) []inventory.Host {
		return slices.DeleteFunc(slices.Clone(hosts), isBastion)
	}
	stages = append(stages,
		phase.InParallel(butBastions(c.Cluster.Workers()), c.powerOffWorker),
		phase.InParallel(masters, func(ih inventory.Host) phase.Phase { return c.stop("stop-api", ih, "") }),
		phase.InParallel(masters, func(ih inventory.Host) phase.Phase { return c.stop("stop-etcd", ih, layout.EtcdArgument(ih)) }),
		phase.One(snapshot.Fetch(c.Session, c.Backup)), // all data is safe by now, if the power fails
		phase.InParallel(butBastions(inventory.DedicatedBalancers(c.Cluster.Spec.Hosts)), c.powerOff),
		phase.InParallel(butBastions(masters), c.powerOff),
	)
	if last := slices.DeleteFunc(slices.Clone(c.Cluster.Spec.Hosts), func(ih inventory.Host) bool { return !isBastion(ih) }); len(last) > 0 {
		stages = append(stages, phase.InParallel(last, c.powerOff))
	}
	return append(stages,
		phase.One(phase.Announce("report", "the last hosts power off in a few seconds\nto start the cluster, power all hosts on, and run "+gatekeeper.StartCommand, nil)),
	), nil
}

// ready only warns of what would trouble the start: the power may be about to fail anyway.
func (c *wholeCluster) ready() phase.Phase {
	outlook := func(ctx context.Context, client *kube.Client) error {
		others, err := unlisted.Read(ctx, client, c.Cluster)
		if len(others) > 0 {
			phase.Tell(ctx, fmt.Sprintf("warning: the inventory lacks %s; their pods with volumes are stopped too, but you must power these hosts off", others))
		}
		if err := status.RequireBootable(ctx, c.Session, c.Remaining(c.Cluster.Spec.Hosts)); err != nil {
			phase.Tell(ctx, "warning: "+err.Error())
		}
		warnOfWebhooks(ctx, client)
		phase.Tell(ctx, timeOff(status.CollectCertificates(ctx, c.ConnectedSubset(), 0)))
		return err
	}
	return phase.Phase{Name: "ready", Gate: []phase.Check{
		gate.QuorumWith(c.Session, quorum.Want{What: "before the shutdown", Learners: quorum.AnyLearners}),
		{Name: "the Nodes and the certificates", Run: c.WithAPI(outlook)},
	}}
}

// warnOfWebhooks names those that guard Nodes. Their pods cannot run before the start has lifted a cordon.
func warnOfWebhooks(ctx context.Context, client *kube.Client) {
	all, err := admission.Webhooks(ctx, client)
	if err != nil {
		phase.Tell(ctx, "warning: "+err.Error())
	}
	for _, w := range all {
		if w.Intercepts(admissionv1.Update, "", "nodes") {
			phase.Tell(ctx, "warning: the webhook "+w.Name+" guards updates of Nodes; if it does not answer, the start bypasses it to lift the cordons")
		}
	}
}

// timeOff says how long the certificates allow a cluster to stay off.
func timeOff(report status.Certificates) string {
	first := map[bool]time.Time{} // by whether it is a CA
	for _, h := range report.Hosts {
		for _, c := range h.Certificates {
			if at, known := first[c.CA]; c.File != certs.KubeletServer && (!known || c.NotAfter.Before(at)) {
				first[c.CA] = c.NotAfter
			}
		}
	}
	if len(first) < 2 {
		return "warning: the certificates could not be read; see ha-install certs check INVENTORY"
	}
	return fmt.Sprintf("the certificates allow the cluster to stay off until %s (%d days)\nafter that, the start renews them, until a CA expires on %s",
		first[false].UTC().Format(time.DateOnly), first[false].Sub(report.At)/(24*time.Hour), first[true].UTC().Format(time.DateOnly))
}

func (c *wholeCluster) recordShutdown() phase.Phase {
	return phase.Phase{
		Name: "record",
		Do: func(ctx context.Context) error {
			run := applied.Run{At: time.Now().UTC().Truncate(time.Second), By: c.Operation.Operator, Command: c.Operation.Command}
			record := state.Shutdown{Run: run, Serial: c.Admission().LastShutdown.Serial + 1}
			return rejoin.Record(ctx, c.Session, state.ShutdownRecord, record)
		},
		Explain: explain(phase.ChangeFile, state.ShutdownRecord.Path, "notes that the cluster waits for its start"),
	}
}

var stopScript = shell.Script(scripts, "reboot/stop.sh", shell.Values{"STOP_COMPONENTS": controlplane.StopComponentsScript})

// stop is no Turn, because all masters stop. No API server outlives the first member, so all logs end alike.
func (c *wholeCluster) stop(name string, ih inventory.Host, member string) phase.Phase {
	what := "etcd"
	if member == "" {
		what = "kubelet, API server, controller manager, scheduler"
	}
	return phase.Phase{
		Name: name, Host: ih.Name, Explain: explain(phase.ChangeRun, what, "stopped until the next boot"),
		Do: func(ctx context.Context) error {
			return kubehost.RunStep(ctx, c.On(ih.Name), name, phase.Sayer(ctx), "sh", "-c", stopScript, "sh", member, layout.APIArgument(ih))
		},
	}
}

// powerOffWorker waits, because the remaining pods end first, and those may need the API.
func (c *wholeCluster) powerOffWorker(ih inventory.Host) phase.Phase {
	p := c.powerOff(ih)
	p.GateTimeout = timing.RestartTimeout + inhibitorPatience
	p.Gate = []phase.Check{{Name: ih.Name + " to power off", Every: time.Second, Run: func(ctx context.Context) error {
		asking, cancel := timing.WithTimeout(ctx, powerOffDelay, timing.ReadTrips)
		defer cancel()
		if _, err := c.On(ih.Name).Stat(asking, ImminentFile); err == nil {
			return errors.New("it still answers")
		}
		return c.requireLink(ctx)
	}}}
	return p
}

// requireLink tells a host that is off from a link that is down, by a master that still answers.
func (c *wholeCluster) requireLink(ctx context.Context) error {
	answers, err := session.Gather(ctx, c.Session, c.Cluster.ControlPlanes(), system.Has(ImminentFile))
	if len(answers) == 0 {
		return fmt.Errorf("it does not answer, but neither does any master: %w", err)
	}
	return nil
}
