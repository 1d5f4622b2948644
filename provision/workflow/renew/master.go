package renew

import (
	"context"
	"errors"
	"fmt"
	"path"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/templates/kubeadm"
	"github.com/ha-install/ha-install/templates/timing"
)

// How a master's certificates are renewed; the fifth argument of renewScript.
const (
	RenewFiles    = "files" // nothing is restarted
	renewNow      = "now"   // restart at once: the API server has no clients
	renewGraceful = "leave" // shut the API server down gracefully
)

var renewScript = shell.Script(scripts, "renew/renew.sh", shell.Values{
	"ROOM":                  controlplane.FreeSpaceFunction,
	"API_SERVER_EXIT_POLLS": timing.Polls(timing.APIServerExit),
	"STOP_COMPONENTS":       controlplane.StopComponentsScript,
})

// Names of the steps under which their output is kept on the host.
const (
	stepRenew   = "column-renew"
	stepKubelet = "kubelet-renew"
)

// backUpFiles copies a master's keys and kubeconfigs before they are renewed.
func (r *renewal) backUpFiles(ih inventory.Host) phase.Phase {
	return snapshot.KeepKubernetesDir(r.On(ih.Name), path.Join(layout.PreUpgradeRoot, "certs-"+r.hosts[ih.Name].serial))
}

// renewExpiredFiles renews the files of a master on which some have expired, and
// restarts nothing.
func (r *renewal) renewExpiredFiles(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "certificates", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			due, _, err := r.outstanding(ctx, ih)
			return len(due) == 0, err
		},
		Do:      func(ctx context.Context) error { return r.renewControlPlane(ctx, ih, RenewFiles, "") },
		Explain: phase.Explains(explainRenewed(r.hosts[ih.Name])...),
	}
}

// renewControlPlane renews the certificates due on a master. member identifies the etcd process
// to restart with the other components; "" leaves it running.
func (r *renewal) renewControlPlane(ctx context.Context, ih inventory.Host, how, member string) error {
	due, _, err := r.outstanding(ctx, ih)
	if err != nil {
		return err
	}
	args := append([]string{ih.Name, member, layout.APIArgument(ih), how}, due...)
	err = controlplane.RunKubeadmStep(ctx, r.Kit, ih, stepRenew, renewScript, kubeadm.Init{EtcdExisting: true}, args...)
	if how != RenewFiles {
		err = controlplane.StartKubeletAfterFailure(ctx, r.On(ih.Name), err)
	}
	if err != nil {
		return err
	}
	r.markRenewed("certificates", ih)
	if how != RenewFiles {
		r.markRenewed("restart", ih)
	}
	r.Session.ForgetClients(ih.Name)
	return nil
}

// reviveBudget is how long etcd's members may take to find each other with their
// new certificates: they try several times a second.
const reviveBudget = 20 * time.Second

// regainQuorum verifies quorum after certificates expired. It restarts members that do not
// reconnect, which is safe without quorum. Once quorum is back, it skips the members that
// quorum depends on.
func (r *renewal) regainQuorum() phase.Phase {
	// A full database is no reason to restart members; later gates report it.
	options := etcd.Options{ReadOnly: true, NoSpace: true}
	quorate := func(ctx context.Context) error {
		if v := r.Etcd.Probe(ctx, options); !v.State.HasQuorum() {
			return fmt.Errorf("etcd: %s", v.State)
		}
		return nil
	}
	found := func(ctx context.Context) (bool, error) {
		waiting, cancel := timing.WithTimeout(ctx, reviveBudget, timing.SurveyTrips)
		defer cancel()
		return phase.Wait(waiting, phase.Check{Name: "etcd's members to find each other", Run: quorate}) == nil, ctx.Err()
	}
	return phase.Phase{
		Name: "revive",
		Done: func(ctx context.Context) (bool, error) {
			if r.Planning() { // a plan does not wait
				return quorate(ctx) == nil, nil
			}
			return found(ctx)
		},
		Do: func(ctx context.Context) error {
			for _, ih := range r.Cluster.ControlPlanes() {
				v := r.Etcd.Probe(ctx, options)
				if v.State == quorum.Split {
					return r.votersHealthy("revive", false).Run(ctx) // it refuses, and says what to do
				}
				if v.State.HasQuorum() && !quorum.Project(v, gate.MemberRestart(ih)).Allowed {
					continue
				}
				if err := r.renewControlPlane(ctx, ih, renewNow, layout.EtcdArgument(ih)); err != nil {
					return err
				}
				if _, err := found(ctx); err != nil {
					return err
				}
			}
			return nil
		},
		Gate:        []phase.Check{{Name: "quorum", Run: quorate}},
		GateTimeout: timing.RestartTimeout,
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeRestart,
			Name: "etcd",
			Text: "on all masters, one after the other, unless its members find each other with their new certificates by themselves: there is no quorum now that could be lost",
		}),
	}
}

// renewMaster renews a master's due certificates and restarts the components that use old ones.
func (r *renewal) renewMaster(ih inventory.Host) controlplane.Turn {
	return controlplane.Turn{
		Name: "renew", Host: ih, Exceptions: controlplane.Exceptions{Rescue: true, Lost: r.Lost},
		Done: func(ctx context.Context) (bool, error) {
			due, stale, err := r.outstanding(ctx, ih)
			return len(due) == 0 && stale == "" && !r.owesRestart(ih), err
		},
		Change: func(ctx context.Context, graceful bool) error {
			how, member := renewNow, layout.EtcdArgument(ih)
			if graceful {
				how = renewGraceful
			}
			if len(r.missing) > 0 {
				member = ""
			}
			return r.renewControlPlane(ctx, ih, how, member)
		},
		Proofs:  []phase.Check{r.certificatesInUse(ih)},
		Explain: func(ctx context.Context) ([]phase.Change, error) { return r.explainMaster(ctx, ih) },
	}
}

// certificatesInUse requires every process on a master to serve or have loaded the certificates on
// disk.
func (r *renewal) certificatesInUse(ih inventory.Host) phase.Check {
	return phase.Check{Name: ih.Name + " to use its new certificates", Run: func(ctx context.Context) error {
		due, stale, err := r.outstanding(ctx, ih)
		switch {
		case err != nil:
			return err
		case len(due) > 0:
			return fmt.Errorf("%s: not renewed: %q", ih.Name, due)
		case stale != "":
			return errors.New(ih.Name + ": " + stale)
		}
		return nil
	}}
}

func (r *renewal) explainMaster(ctx context.Context, ih inventory.Host) ([]phase.Change, error) {
	n := r.hosts[ih.Name]
	var changes []phase.Change
	if !n.expired { // otherwise an earlier phase lists them
		changes = explainRenewed(n)
	}
	if n.serves {
		changes = append(changes, balancer.ExplainDrain(r.Session, ih)...)
	}
	d := quorum.Project(r.Etcd.Probe(ctx, etcd.Options{ReadOnly: true}), gate.MemberRestart(ih))
	for _, component := range kube.Components {
		c := phase.Change{Kind: phase.ChangeRestart, Name: component}
		if component == certs.Etcd {
			if len(r.missing) > 0 {
				continue
			}
			c.Text, c.Figures = gate.ExplainRestart(r.Session), gate.QuorumFigures(d.Before, d.After)
		}
		changes = append(changes, c)
	}
	return changes, nil
}

// explainRenewed names the certificates that are renewed.
func explainRenewed(n hostRenewal) (changes []phase.Change) {
	for _, c := range n.renew {
		text := "renewed; it expires "
		if c.State == certs.Expired {
			text = "renewed; it has expired "
		}
		text += c.NotAfter.Format(time.RFC3339)
		changes = append(changes, phase.Change{Kind: phase.ChangeCertificate, Name: c.File, Text: text, Withheld: phase.WithheldSecret})
	}
	return changes
}
