package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/controlplane"
)

// The etcd step changes only the image in etcd's manifest. kubeadm's configuration never
// has that image, so the upgrade of the master overwrites it. The kubelet keeps its
// version, so the Node needs no drain.

const etcdStepPhase = "etcd-step"

// etcdStepStages takes the members to the intermediate version, one master at a time.
func (u *clusterUpgrade) etcdStepStages() (stages []phase.Stage) {
	for _, ih := range u.etcdStep.masters {
		turn := u.stepEtcd(ih).Phases(u.Kit)
		stages = append(stages, phase.Stage{}.
			Then(ofEtcdStep(u.hookPhases("before-host", u.Before, ih))...).
			Then(turn[0]).
			Then(ofEtcdStep(turn[1:])...).
			Then(ofEtcdStep(u.hookPhases("after-host", u.After, ih))...).
			Then(u.finishEtcdStep(ih)))
	}
	return stages
}

// ofEtcdStep renames phases that the same master runs again later, to keep their IDs unique.
func ofEtcdStep(phases []phase.Phase) (renamed []phase.Phase) {
	for _, p := range phases {
		p.Name = etcdStepPhase + "-" + p.Name
		renamed = append(renamed, p)
	}
	return renamed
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
func (u *clusterUpgrade) stepEtcd(ih inventory.Host) controlplane.Turn {
	var manifest []byte
	return controlplane.Turn{
		Name: etcdStepPhase, Verb: "etcd step of", Host: ih,
		// Any other successor would have to move leadership again early.
		Exceptions: controlplane.Exceptions{Successor: &u.order[len(u.order)-1]},
		Needs:      []phase.Check{u.imagesPresent(ih)},
		Prepare: func(ctx context.Context) (err error) {
			manifest, err = u.beginEtcdStep(ctx, ih)
			return err
		},
		Change: func(ctx context.Context, _ bool) error {
			return controlplane.RestartEtcdWith(ctx, u.On(ih.Name), ih, manifest)
		},
		TookEffect: []phase.Check{u.runsEtcdStep(ih)},
		Proofs:     []phase.Check{gate.NodeReady(u.Session, ih)},
		Explain: func(ctx context.Context) ([]phase.Change, error) {
			d := quorum.Project(u.plannedEtcd(ctx), gate.MemberRestart(ih))
			versions := versionChange(u.nodes[ih.Name].manifests["etcd"], tagOf(u.etcdStep.image))
			return append(balancer.ExplainDrain(u.Session, ih),
				phase.Change{Kind: phase.ChangeRestart, Name: "etcd", Text: versions + ", which the next minor of etcd requires",
					Figures: gate.QuorumFigures(d.Before, d.After)},
				phase.Change{Kind: phase.ChangeRestart, Name: "the other control plane components and the kubelet", Text: "unchanged; pods keep running"},
			), nil
		},
	}
}

// beginEtcdStep returns etcd's new manifest, and stores it as the step's marker.
func (u *clusterUpgrade) beginEtcdStep(ctx context.Context, ih inventory.Host) ([]byte, error) {
	h := u.On(ih.Name)
	from := layout.EtcdManifest
	if _, readable := u.nodes[ih.Name].manifests["etcd"]; !readable { // lost in an interrupted step
		from = layout.EtcdStepFile
	}
	manifest, err := h.ReadFile(ctx, from)
	if err != nil {
		return nil, err
	}
	manifest, _, err = controlplane.EditPod(manifest, func(pod *corev1.Pod) error {
		pod.Spec.Containers[0].Image = u.etcdStep.image
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", from, err)
	}
	_, err = h.Upload(ctx, host.File{Path: layout.EtcdStepFile, Mode: 0o600, Content: manifest})
	return manifest, err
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
		Do:      system.Running(u.On(ih.Name), "rm", "-f", layout.EtcdStepFile),
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeClean, Name: layout.EtcdStepFile}),
	}
}
