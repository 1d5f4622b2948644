package renew

import (
	"context"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/rehearse"
	"github.com/ha-install/ha-install/provision/step/spare"
)

// Workflow renews expiring certificates and verifies that the processes use them. It needs
// neither the API nor quorum, but the session must reach all hosts of Target. It resumes an
// interrupted run, and changes nothing if all certificates are current and in use. During an
// interrupted restore it only renews files if some have expired, and its error says how to
// resume the restore.
func Workflow(o Options) session.Workflow {
	return session.Workflow{Verb: renewVerb, Open: func(_ context.Context, s *session.Session) (session.Job, error) {
		if err := o.requireHosts(s); err != nil {
			return session.Job{}, err
		}
		r := newRenewal(s, o)
		return session.Job{Hosts: r.Session, Without: o.Lost, Begin: r.begin, Safe: r.mayRun, Stages: r.stages, Inputs: r.PlanInputs}, nil
	}}
}

func (r *renewal) stages() []phase.Stage {
	masters := r.Cluster.ControlPlanes()
	expired := r.hostsWhere(masters, func(n hostRenewal) bool { return n.expired })
	due := r.hostsWhere(masters, func(n hostRenewal) bool { return len(n.renew) > 0 })
	serving := r.hostsWhere(masters, func(n hostRenewal) bool { return n.serves })
	kubelets := r.hostsWhere(r.Cluster.Nodes(), func(n hostRenewal) bool { return n.kubelet })

	var stages []phase.Stage
	if len(due) > 0 && len(expired) == 0 && r.filesOnly == nil { // nothing may hold up a repair
		programs := phase.Check{Name: "the programs", Run: func(ctx context.Context) error { return spare.RequirePrograms(ctx, r.Session, due) }}
		work := rehearse.Work{Restarts: true, Checks: []phase.Check{controlplane.NoStrayManifests(r.Session), programs}}
		stages = append(stages, phase.One(rehearse.Phase(r.Session, work)))
	}
	stages = append(stages, phase.One(node.EnsureSecrets(r.Kit)), phase.InParallel(due, r.backUpFiles))
	if damaged := r.hostsWhere(masters, func(n hostRenewal) bool { return len(n.damaged) > 0 }); len(damaged) > 0 {
		stages = append(stages, phase.InParallel(damaged, r.reissue))
	}
	stages = append(stages,
		phase.InParallel(expired, r.renewExpiredFiles),
		phase.InParallel(kubelets, r.renewKubelet),
		r.servingCertificates(),
	)
	if r.filesOnly != nil {
		return append(stages, phase.One(r.stopWithAdvice()))
	}
	if len(expired) > 0 {
		stages = append(stages, phase.One(r.regainQuorum()))
	}
	stages = append(stages, phase.One(balancer.ReadmitMasters(r.Session, serving)))
	for _, ih := range r.order {
		stages = append(stages, phase.Chain(r.renewMaster(ih).Phases(r.Kit)...))
	}
	stages = append(stages, phase.One(controlplane.VerifyWith(r.Kit, r.votersHealthy("verify", true))))
	return append(stages, r.reportLost()...)
}
