package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/balancer"
	"github.com/ha-install/ha-install/provision/controlplane"
	"github.com/ha-install/ha-install/provision/endpoint"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/system"
	"github.com/ha-install/ha-install/templates/timing"
)

// The etcd step changes only the image in etcd's manifest. kubeadm's configuration never
// has that image, so the upgrade of the master overwrites it. The kubelet keeps its
// version, so the Node needs no drain.

const etcdStepPhase = "etcd-step"

// etcdStepStages takes the members to the intermediate version, one master at a time.
func (u *clusterUpgrade) etcdStepStages() (stages []phase.Stage) {
	for _, ih := range u.etcdStep.masters {
		stages = append(stages, phase.Stage{Phases: slices.Concat(
			ofEtcdStep(u.hookPhases("before-host", u.Before, ih)...),
			[]phase.Phase{u.stepEtcd(ih)},
			ofEtcdStep(balancer.Readmit(u.Kit, ih)),
			ofEtcdStep(u.hookPhases("after-host", u.After, ih)...),
			[]phase.Phase{u.finishEtcdStep(ih)},
		)})
	}
	return stages
}

// ofEtcdStep renames phases that the same master runs again later, to keep their IDs unique.
func ofEtcdStep(phases ...phase.Phase) []phase.Phase {
	for i := range phases {
		phases[i].Name = etcdStepPhase + "-" + phases[i].Name
	}
	return phases
}

// abandonedEtcdSteps removes the markers of an interrupted upgrade to another target.
func (u *clusterUpgrade) abandonedEtcdSteps() (stages []phase.Stage) {
	for _, ih := range u.order {
		if u.nodes[ih.Name].inEtcdStep && !slices.Contains(inventory.HostNames(u.etcdStep.masters), ih.Name) {
			stages = append(stages, phase.One(u.finishEtcdStep(ih)))
		}
	}
	return stages
}

// stepEtcd restarts a master's control plane components with the intermediate etcd. It has
// no Done: an interrupted step may look finished while its kubelet is stopped.
func (u *clusterUpgrade) stepEtcd(ih inventory.Host) phase.Phase {
	checks := []phase.Check{
		u.runsEtcdStep(ih),
		gate.Quorum(u.Session, "etcd step of "+ih.Name),
		gate.ComponentsRunning(u.Session, ih),
		gate.LeadersRenewedWithin(u.Session, timing.LeaseRenewalWindow),
		gate.NodeReady(u.Session, ih),
	}
	if u.ExternalBalancer() {
		checks = append(checks, endpoint.ExternalBalancerWorks(u.Session))
	}
	return phase.Phase{
		Name: etcdStepPhase, Host: ih.Name,
		Needs:       []phase.Check{u.imagesPresent(ih), gate.OtherMastersHealthy(u.Session, ih)},
		Do:          func(ctx context.Context) error { return u.restartWithEtcdStep(ctx, ih) },
		Undo:        func(ctx context.Context) error { return balancer.ReenableIfReady(ctx, u.Session, ih) },
		Gate:        checks,
		GateTimeout: timing.RestartTimeout,
		Explain: func(ctx context.Context) ([]phase.Change, error) {
			d := quorum.Project(u.plannedEtcd(ctx), gate.MemberRestart(ih))
			versions := versionChange(u.nodes[ih.Name].manifests["etcd"], tagOf(u.etcdStep.image))
			return append(balancer.ExplainDrain(u.Session, ih),
				phase.Change{Kind: phase.ChangeRestart, Name: "etcd", Text: versions + ", which the next minor of etcd requires", Figures: gate.QuorumFigures(d.Before, d.After)},
				phase.Change{Kind: phase.ChangeRestart, Name: "the other control plane components and the kubelet", Text: "unchanged; pods keep running"},
			), nil
		},
	}
}

func (u *clusterUpgrade) restartWithEtcdStep(ctx context.Context, ih inventory.Host) error {
	h, err := u.Host(ih.Name)
	if err != nil {
		return err
	}
	from := layout.EtcdManifest
	if _, readable := u.nodes[ih.Name].manifests["etcd"]; !readable { // lost in an interrupted step
		from = layout.EtcdStepFile
	}
	manifest, err := h.ReadFile(ctx, from)
	if err != nil {
		return err
	}
	manifest, _, err = controlplane.EditPod(manifest, func(pod *corev1.Pod) error {
		pod.Spec.Containers[0].Image = u.etcdStep.image
		return nil
	})
	if err != nil {
		return fmt.Errorf("%s: %w", from, err)
	}
	if _, err := h.Upload(ctx, host.File{Path: layout.EtcdStepFile, Mode: 0o600, Content: manifest}); err != nil {
		return err
	}
	if err := u.moveLeadershipToLast(ctx, ih); err != nil {
		return err
	}
	if err := controlplane.TakeOut(ctx, u.Session, ih); err != nil {
		return err
	}
	if _, err := gate.Allow(ctx, u.Session, gate.MemberRestart(ih), etcd.PreGateBudget); err != nil {
		return err
	}
	return controlplane.RestartEtcdWith(ctx, h, ih, manifest)
}

// moveLeadershipToLast moves leadership from ih to the master that is upgraded last. Any
// other successor would have to move it again early.
func (u *clusterUpgrade) moveLeadershipToLast(ctx context.Context, ih inventory.Host) error {
	v := u.Etcd.Probe(ctx, etcd.Options{ReadOnly: true})
	own, _ := v.Find(0, layout.PeerURL(ih))
	last, listed := v.Find(0, layout.PeerURL(u.order[len(u.order)-1]))
	if !own.Leader || !listed || last.Leader {
		return nil
	}
	return controlplane.MoveLeadershipTo(ctx, u.Session, last.ID)
}

// runsEtcdStep asks the member for its version. A tag alone does not prove what runs.
func (u *clusterUpgrade) runsEtcdStep(ih inventory.Host) phase.Check {
	want, _, _ := strings.Cut(tagOf(u.etcdStep.image), "-")
	return phase.Check{Name: "etcd on " + ih.Name + " to report " + want, Run: func(ctx context.Context) error {
		status, err := u.Etcd.MemberStatus(ctx, ih.Name)
		if err == nil && status.Version != want {
			return fmt.Errorf("it reports version %s", status.Version)
		}
		return err
	}}
}

// finishEtcdStep removes the marker. Until then, a new run starts with this master.
func (u *clusterUpgrade) finishEtcdStep(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: etcdStepPhase + "-finish", Host: ih.Name,
		Do: func(ctx context.Context) error {
			h, err := u.Host(ih.Name)
			if err != nil {
				return err
			}
			return system.RunAll(ctx, h, []string{"rm", "-f", layout.EtcdStepFile})
		},
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeClean, Name: layout.EtcdStepFile}),
	}
}
