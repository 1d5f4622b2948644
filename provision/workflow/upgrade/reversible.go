package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/software/release"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates/timing"
)

// A reversible upgrade runs the new API servers, controller managers and schedulers as the old
// minor, so they store nothing that the old programs cannot read. Nothing else changes: a kubelet
// may not be newer than the emulated version, and etcd has no way back.

const emulationFlag = "--emulated-version="

// emulatingStages lists the steps of a reversible upgrade.
func (u *clusterUpgrade) emulatingStages() []phase.Stage {
	return phase.List{}.
		Step(node.Preflight(u.Kit, preflight.Options{})).
		Step(u.rehearse()).
		Step(phase.Phase{Name: "ready", Gate: []phase.Check{u.noRemovedAPIsInUse()}, GateTimeout: timing.RestartTimeout}).
		Append(phase.InSequence(u.Cluster.ControlPlanes(), u.importImages)).
		Step(u.backupBeforeEmulation()).
		Append(u.restarts...).
		Step(controlplane.Verify(u.Kit))
}

// backupBeforeEmulation is done once a master emulates.
func (u *clusterUpgrade) backupBeforeEmulation() phase.Phase {
	p := u.backup()
	p.Done = func(context.Context) (bool, error) { return len(u.emulating()) > 0, nil }
	return p
}

// backStages lists the steps back from a reversible upgrade.
func (u *clusterUpgrade) backStages() []phase.Stage {
	return phase.List{}.
		Step(u.rehearse()).
		Append(phase.InSequence(u.Cluster.ControlPlanes(), u.importImages)). // a kubelet may have deleted the unused ones
		Append(u.restarts...).
		Step(controlplane.Verify(u.Kit))
}

// emulating returns the masters that run a newer release than they act as.
func (u *clusterUpgrade) emulating() []inventory.Host {
	return slices.DeleteFunc(u.Cluster.ControlPlanes(), func(ih inventory.Host) bool { return u.nodes[ih.Name].emulator == "" })
}

// planRestarts decides how the masters come to run the inventory's release, acting as the one
// that they act as now.
func (u *clusterUpgrade) planRestarts(ctx context.Context) (err error) {
	to := u.Cluster.Spec.Kubernetes.Version
	masters := u.Cluster.ControlPlanes()
	files, err := session.Gather(ctx, u.Session, masters, func(ctx context.Context, ih inventory.Host, h host.Host) (all []host.File, _ error) {
		for _, component := range kube.Components {
			if component == "etcd" {
				continue
			}
			manifest, err := controlplane.EditManifest(ctx, h, component, func(pod *corev1.Pod) error {
				return emulate(pod, to, u.nodes[ih.Name].manifests[component])
			})
			if err != nil {
				return nil, err
			}
			all = append(all, manifest...)
		}
		return all, nil
	})
	if err != nil {
		return err
	}
	text := to
	if u.Step == Reversible {
		text += ", with " + strings.TrimSuffix(emulationFlag, "=")
	}
	u.restarts, err = controlplane.Rollout{
		Files:   files,
		Explain: func(f host.File) phase.Change { return phase.Change{Kind: phase.ChangeFile, Name: f.Path, Text: text} },
		Gate: func(ih inventory.Host) []phase.Check {
			return []phase.Check{u.actsAsBefore(ih), gate.LeadersRenewedWithin(u.Session, timing.LeaseRenewalWindow)}
		},
		Around: func(ih inventory.Host, turn []phase.Phase) []phase.Phase {
			return slices.Concat(hook("before-host", u.Before, ih), turn, hook("after-host", u.After, ih))
		},
	}.Stages(ctx, u.Kit)
	return err
}

// emulate makes a static pod run one release and act as another. If both are the same, it removes
// every trace of an emulation.
func emulate(pod *corev1.Pod, runs, actsAs string) error {
	as, err := release.Parse(actsAs)
	if err != nil {
		return err
	}
	c := &pod.Spec.Containers[0]
	c.Image = strings.TrimSuffix(c.Image, tagOf(c.Image)) + runs
	if _, ours := pod.Annotations[state.EmulatesAnnotation]; ours {
		c.Command = c.Command[:len(c.Command)-1] // the flag is last
		delete(pod.Annotations, state.EmulatesAnnotation)
	}
	if runs == actsAs {
		return nil
	}
	if slices.ContainsFunc(c.Command, func(arg string) bool { return strings.HasPrefix(arg, emulationFlag) }) {
		return fmt.Errorf("%s already runs with %s from spec.kubeadm; remove it, and run ha-install upgrade INVENTORY first", c.Name, emulationFlag)
	}
	c.Command = append(c.Command, emulationFlag+minorOf(as))
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, state.EmulatesAnnotation, actsAs)
	return nil
}

func minorOf(v release.Version) string { return fmt.Sprintf("%d.%d", v.Major, v.Minor) }

// actsAsBefore asks a master's API server what it runs and what it emulates, and the host for the
// images of its containers.
func (u *clusterUpgrade) actsAsBefore(ih inventory.Host) phase.Check {
	to := u.Cluster.Spec.Kubernetes.Version
	return phase.Check{Name: ih.Name + " to run " + to, Run: u.WithAPIOf(ih, func(ctx context.Context, client *kube.Client) error {
		as, err := release.Parse(u.nodes[ih.Name].manifests["kube-apiserver"])
		if err != nil {
			return phase.Final(err)
		}
		said, err := client.Discovery().ServerVersion()
		if err != nil {
			return err
		}
		if emulated := said.EmulationMajor + "." + said.EmulationMinor; said.GitVersion != to || emulated != minorOf(as) {
			return fmt.Errorf("its API server reports version %s, emulating %s", said.GitVersion, emulated)
		}
		return u.runsImages(ctx, ih, to)
	})}
}
