package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/spare"
	"github.com/ha-install/ha-install/templates/timing"
)

// requireSoundMasters refuses to stop a control plane that could not start again. An interrupted run goes on,
// because the sound masters may be enough. Once they have finished, only recover can do without the others.
func (r *InPlace) requireSoundMasters(ctx context.Context) error {
	finishedElsewhere := slices.ContainsFunc(slices.Collect(maps.Values(r.Seen)), func(m state.Master) bool {
		return m.Note != nil && m.Note.Token == r.Note.Token && m.Note.Done
	})
	if r.restored != nil || r.Resumed && (!finishedElsewhere || r.Verb != "restore") {
		return nil
	}
	sick := spare.Sick(ctx, r.Session, r.Cluster.ControlPlanes())
	maps.DeleteFunc(sick, func(name string, _ error) bool { return slices.Contains(r.Repaired, name) })
	var all []error
	for _, name := range slices.Sorted(maps.Keys(sick)) {
		refusal := &failure.ConflictError{What: name + " could not start its control plane again", Why: sick[name].Error()}
		switch {
		case r.Resumed:
			refusal.Run = "ha-install recover INVENTORY, which ends the restore without " + name
		case r.Verb != "restore":
			refusal.Run = "repair that on " + name + ", then the same command again. " +
				"If another master has the data, you can power off " + name + " instead, and name it in --lost"
		case r.etcdBefore.State.HasQuorum():
			refusal.Run = "ha-install status INVENTORY, which names the repair of " + name + "; then the same command again"
		default:
			refusal.Run = "ha-install recover INVENTORY, which rebuilds the cluster from the sound masters; then the same command again"
		}
		all = append(all, refusal)
	}
	return phase.Join(all...)
}

// startEtcd lets the run spare a minority of the masters as soon as one new member serves. That member has
// seen the new data in place on all of them, so none has an old etcd to come back with.
func (r *InPlace) startEtcd(ih inventory.Host) phase.Phase {
	p := r.StartEtcd(ih)
	masters := inventory.HostNames(r.Cluster.ControlPlanes())
	serves := p.Gate[0].Run
	p.Gate[0].Run = func(ctx context.Context) error {
		err := serves(ctx)
		if err == nil && len(masters) > 2 && r.PartialResume == nil {
			r.CanSpare(func(inventory.Host) bool { return true })
		}
		return err
	}
	return r.unlessSick(ih, p)
}

// unlessSick spares a master with a local balancer the look at its HAProxy, which its control plane does not need.
func (r *InPlace) unlessSick(ih inventory.Host, p phase.Phase) phase.Phase {
	if r.Cluster.BalancesLocally() && !spare.NotMaster(ih) {
		return p
	}
	return gate.UnlessSick(r.Session, ih, p)
}

// kubeletRestartTimeout outlasts systemd's own patience with a kubelet that does not stop.
const kubeletRestartTimeout = 2 * time.Minute

func (r *InPlace) restartKubelet(ih inventory.Host) phase.Phase {
	p := r.RestartKubelet(ih)
	restart := p.Do
	p.Do = func(ctx context.Context) error {
		ctx, cancel := timing.WithTimeout(ctx, kubeletRestartTimeout, timing.StepTrips)
		defer cancel()
		return restart(ctx)
	}
	return r.unlessSick(ih, p)
}

// markMissed leaves the restart of the other workers' kubelets to apply. It also removes the marks that
// came with the backup.
func (r *InPlace) markMissed() phase.Phase {
	missed := func(name string) bool { return r.LeftOut()[name] != nil || slices.Contains(r.Skipped, name) }
	workers := inventory.HostNames(r.FullCluster.Workers())
	return phase.Over(phase.Phase{Name: "missed-restart"}, phase.Items[corev1.Node]{
		Due: func(ctx context.Context) ([]corev1.Node, error) {
			nodes, err := session.FetchNodes(ctx, r.Session)
			return slices.DeleteFunc(slices.Clone(nodes), func(n corev1.Node) bool {
				return !slices.Contains(workers, n.Name) || node.MissedRestore(&n) == missed(n.Name)
			}), err
		},
		Do: func(ctx context.Context, due []corev1.Node) error {
			return r.WithAPI(func(ctx context.Context, client *kube.Client) (err error) {
				for _, n := range due {
					err = errors.Join(err, node.SetMissedRestore(ctx, client, n.Name, missed(n.Name)))
				}
				return err
			})(ctx)
		},
		Explain: func(n corev1.Node) phase.Change {
			return phase.Change{Kind: phase.ChangeObject, Name: "Node " + n.Name, Text: "says whether apply has to restart its kubelet"}
		},
	})
}

// despiteSickHAProxy lets a master take part whose local balancer cannot run. checkBalancers reports that.
func (r *InPlace) despiteSickHAProxy(p phase.Phase) phase.Phase {
	ih, _ := r.Cluster.HostByName(p.Host)
	update := p.Do
	if spare.NotMaster(ih) || update == nil {
		return p
	}
	p.Do = func(ctx context.Context) error {
		err := update(ctx)
		if err != nil && len(spare.SickBalancers(ctx, r.Session, []inventory.Host{ih})) > 0 {
			phase.Tell(ctx, "warning: "+err.Error())
			return nil
		}
		return err
	}
	return p
}

// balancerFaults is what the run has found of the balancers once the API servers were back.
type balancerFaults struct {
	// unnamed are the faults that the session does not report: of masters, and of balancers that never answered.
	unnamed map[string]error
	some    bool // a balancer does not serve, or may not
	// noEndpoint means that no node reaches the API, so that none can become ready and no pod can start.
	noEndpoint bool
}

// endpointPatience covers the health checks of HAProxy, and a move of the VIP.
const endpointPatience = 30 * time.Second

// checkBalancers keeps sick balancers from holding up the steps that follow, which apply's repair of them waits for.
func (r *InPlace) checkBalancers() phase.Phase {
	return phase.Phase{Name: "balancers", Gate: []phase.Check{{Name: "the balancers", Run: func(ctx context.Context) error {
		if r.endpointMoves() { // its balancers may not exist yet
			return nil
		}
		r.balancers = r.findBalancerFaults(ctx)
		return ctx.Err()
	}}}, GateTimeout: timing.RestartTimeout}
}

func (r *InPlace) findBalancerFaults(ctx context.Context) (f balancerFaults) {
	balancers := slices.DeleteFunc(slices.Clone(r.FullCluster.Spec.Hosts), func(ih inventory.Host) bool { return !r.FullCluster.RunsHAProxy(ih) })
	f.unnamed = spare.SickBalancers(ctx, r.Session, balancers)
	absent := map[string]error{}
	for _, ih := range balancers {
		if why := f.unnamed[ih.Name]; why != nil && spare.NotMaster(ih) && r.LeaveOut(map[string]error{ih.Name: why}) {
			delete(f.unnamed, ih.Name)
		}
		f.some = f.some || f.unnamed[ih.Name] != nil || r.LeftOut()[ih.Name] != nil && ih.Role != inventory.RoleWorker
		if ih.Role == inventory.RoleLoadBalancer && slices.Contains(r.Skipped, ih.Name) {
			absent[ih.Name] = errors.New("it cannot be reached")
		}
	}
	if !f.some && len(absent) == 0 {
		return f
	}
	waiting, cancel := timing.WithTimeout(ctx, endpointPatience, timing.SurveyTrips)
	defer cancel()
	for _, ih := range r.Remaining(r.Cluster.ControlPlanes()) {
		if err := phase.Wait(waiting, gate.EndpointReachableFrom(r.Session, ih)); err != nil {
			phase.Tell(ctx, "the nodes and their pods are not checked, because the endpoint does not work: "+err.Error())
			f.noEndpoint = true
			maps.Copy(f.unnamed, absent)
			break
		}
	}
	return f
}

// report returns the error of a run that has finished with faults which the session does not know.
func (f balancerFaults) report(verb string) error {
	var all []error
	names := slices.Sorted(maps.Keys(f.unnamed))
	for _, name := range names {
		all = append(all, failure.OnHost(name, f.unnamed[name]))
	}
	if len(all) == 0 {
		return nil
	}
	return phase.Final(fmt.Errorf("%s has finished, but without the balancer of %s\nwhy: %w\nrun: ha-install status INVENTORY, which names the repair",
		verb, strings.Join(names, ", "), phase.Join(all...)))
}

// ifEndpoint skips the checks that no node can pass without the endpoint.
func (r *InPlace) ifEndpoint(checks ...phase.Check) (all []phase.Check) {
	for _, c := range checks {
		run := c.Run
		c.Run = func(ctx context.Context) error {
			if r.balancers.noEndpoint {
				return nil
			}
			return run(ctx)
		}
		all = append(all, c)
	}
	return all
}

// served returns the stage of a step that writes to the restored API. Neither a sick host nor a dead webhook stops it.
func (r *InPlace) served(p phase.Phase) phase.Stage {
	return phase.One(afterAPIStart(spare.Watching(r.Session, spare.DespiteWebhooks(r.Session, p))))
}
