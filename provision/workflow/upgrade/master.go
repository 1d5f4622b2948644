package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/kubeletflags"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/masterfiles"
	"github.com/ha-install/ha-install/provision/machine/staticpod"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/kubeadm"
	"github.com/ha-install/ha-install/templates/timing"
)

// Masters are upgraded as they are joined, with the new kubeadm's init phases. `kubeadm
// upgrade` replaces manifests one by one under a running kubelet, which takes over 40 s
// to act on each. It also restarts etcd under a running API server, and on an error
// rolls back to what it assumes is the old etcd. We write the same manifests while the
// kubelet is stopped, so it starts all four new pods at once.
//
// For a new minor, compare what the two write. 1.36 added the binding kubeadm:apiserver-kubelet-client.

var upgradeMasterScript = shell.Script(scripts, "upgrade/master.sh", shell.Values{
	"KEEP":                  controlplane.SaveDocumentsFunction,
	"UNPIN":                 unpinFunction,
	"STAGED":                stagedFunctions,
	"ROOM":                  controlplane.FreeSpaceFunction,
	"PKI_DIR":               kubehost.PKIDir,
	"MARK":                  markUpgradeScript,
	"API_SERVER_EXIT_POLLS": timing.Polls(timing.APIServerExit),
	"STOP_COMPONENTS":       controlplane.StopComponentsScript,
	"SETTINGS_FILE":         layout.SettingsFile,
	"UPGRADE_MARKER_FILE":   layout.UpgradeMarkerFile,
})

// stepUpgrade names the step; the host keeps its output under this name.
const stepUpgrade = "column-upgrade"

// upgradeMaster replaces the certificates, manifests and binaries of a master's control plane
// and kubelet. The other masters keep quorum and serve clients meanwhile.
func (u *clusterUpgrade) upgradeMaster(ih inventory.Host) []phase.Phase {
	to := u.Cluster.Spec.Kubernetes.Version
	return controlplane.Turn{
		Name: "upgrade", Host: ih, Exceptions: controlplane.Exceptions{AlwaysProves: true, Reverts: u.revertible(ih)},
		Done: func(ctx context.Context) (bool, error) {
			if due, err := u.needsUpgrade(ctx, ih); due || err != nil {
				return false, err
			}
			return u.comesUp(ctx, ih), nil
		},
		Needs:      []phase.Check{u.imagesPresent(ih)},
		Change:     func(ctx context.Context, _ bool) error { return u.replaceComponents(ctx, ih) },
		TookEffect: []phase.Check{controlplane.EtcdRunsHardened(u.Session, ih)},
		Proofs:     []phase.Check{u.runsVersion(ih, to), u.kubeletAtVersion(ih, to), gate.NodeReady(u.Session, ih)},
		After:      []string{"stage"},
		Explain:    func(ctx context.Context) ([]phase.Change, error) { return u.explainMaster(ctx, ih) },
		Foresee: func(ctx context.Context, _ []string) (phase.State, []phase.Change, error) {
			if due, err := u.needsUpgrade(ctx, ih); !due || err != nil {
				return phase.AlreadyDone, nil, err
			}
			changes, err := u.explainMaster(ctx, ih)
			return phase.ToChange, changes, err
		},
	}.Phases(u.Kit)
}

// revertible returns what goes back if a node does not come up with new settings. It returns nil
// for a new version, which has no way back, and if the kubelet gives up its checkpoints.
func (u *clusterUpgrade) revertible(ih inventory.Host) *controlplane.Revert {
	if n := u.nodes[ih.Name]; !n.atVersion(u.Cluster.Spec.Kubernetes.Version) || n.staleCheckpoints {
		return nil
	}
	if ih.Role == inventory.RoleWorker {
		return &controlplane.Revert{Also: []string{kubehost.KubeletConfig, kubeletflags.File, kubehost.JoinConfig}}
	}
	also := []string{layout.SettingsFile, kubehost.KubeletConfig, kubeletflags.File}
	if !u.Cluster.IsAdopted() {
		also = append(also, templates.AuditPolicyPath, templates.AdmissionConfigPath, templates.AuthenticationPath)
	}
	files := u.nodes[ih.Name].masterFiles.Paths()
	for _, f := range u.Cluster.Spec.MasterFiles {
		files = append(files, f.Path())
	}
	if len(files) > 0 {
		also = slices.Concat(also, []string{masterfiles.IndexPath}, slices.Compact(slices.Sorted(slices.Values(files))))
	}
	return &controlplane.Revert{Also: also}
}

// startupGrace is how long to wait for components that an earlier run has just started.
const startupGrace = time.Minute

// comesUp reports whether a master runs or comes up by itself. If not, it is upgraded
// again: the cause may be gone, and a kubelet backs off for five minutes after repeated
// failures.
func (u *clusterUpgrade) comesUp(ctx context.Context, ih inventory.Host) bool {
	if u.nodes[ih.Name].controlPlaneErr == nil {
		return true
	}
	if u.Planning() { // a plan does not wait
		return false
	}
	ctx, cancel := timing.WithTimeout(ctx, startupGrace, timing.SurveyTrips)
	defer cancel()
	return phase.Wait(ctx, gate.UnlessCrashing(u.Session, ih, time.Time{}, gate.ComponentsRunning(u.Session, ih))) == nil
}

// replaceComponents runs the upgrade script. The master must already be disabled in the balancers.
func (u *clusterUpgrade) replaceComponents(ctx context.Context, ih inventory.Host) error {
	runtime, err := u.reconfigureRuntime(ctx, ih)
	if err != nil {
		return err
	}
	files, err := u.MasterFiles(ctx)
	if err != nil {
		return err
	}
	return masterfiles.Change(ctx, u.On(ih.Name), files, func() error {
		return controlplane.RunKubeadmStep(ctx, u.Kit, ih, stepUpgrade, upgradeMasterScript, kubeadm.Init{EtcdExisting: true},
			u.stageDir(), ih.Name, layout.EtcdArgument(ih), layout.APIArgument(ih), runtime, u.unpinMode(ih))
	})
}

// runsVersion checks the version that a master's API server reports and the images of its containers.
// A manifest alone does not prove what runs.
func (u *clusterUpgrade) runsVersion(ih inventory.Host, to string) phase.Check {
	return phase.Check{Name: ih.Name + " to run " + to, Run: u.WithAPIOf(ih, func(ctx context.Context, client *kube.Client) error {
		said, err := client.Discovery().ServerVersion()
		if err != nil {
			return err
		}
		if said.GitVersion != to {
			return fmt.Errorf("its API server reports version %s", said.GitVersion)
		}
		return u.runsImages(ctx, ih, to)
	})}
}

// runsImages checks that a master's containers run their manifests' images, and that those of
// Kubernetes have the tag to.
func (u *clusterUpgrade) runsImages(ctx context.Context, ih inventory.Host, to string) error {
	h := u.On(ih.Name)
	m, err := staticpod.Read(ctx, h, ih)
	if err != nil {
		return err
	}
	wrong, err := m.OtherImages(ctx, h)
	if err != nil {
		return err
	}
	for _, component := range kube.Components {
		if tag := tagOf(m.Manifests[component].Image()); component != "etcd" && tag != to {
			wrong = append(wrong, fmt.Sprintf("%s runs %s", component, tag))
		}
	}
	if len(wrong) > 0 {
		return fmt.Errorf("control plane of %s: %s", ih.Name, strings.Join(wrong, "; "))
	}
	return nil
}

func (u *clusterUpgrade) explainMaster(ctx context.Context, ih inventory.Host) ([]phase.Change, error) {
	to := u.Cluster.Spec.Kubernetes.Version
	seen := u.nodes[ih.Name]
	outdated, err := u.binariesToReplace(ctx, ih)
	if err != nil {
		return nil, err
	}
	explained, err := u.explainConfigure(ctx, ih)
	if err != nil {
		return nil, err
	}
	changes := []phase.Change{{
		Kind:     phase.ChangeCertificate,
		Name:     "all but the CA set's",
		Text:     "renewed",
		Withheld: phase.WithheldSecret,
	}}
	changes = append(changes, balancer.ExplainDrain(u.Session, ih)...)
	for _, item := range outdated {
		changes = append(changes, phase.Change{Kind: phase.ChangeBinary, Name: item.Dest, Text: item.Version})
	}
	changes = append(changes, explained...)
	if seen.atVersion(to) {
		pending, err := u.pendingSettings(ctx, ih)
		if err != nil {
			return nil, err
		}
		changes = append(changes, pending...)
	} else {
		files, err := u.pendingMasterFiles(ctx, u.On(ih.Name))
		if err != nil {
			return nil, err
		}
		changes = append(changes, files...)
	}
	d := quorum.Project(u.plannedEtcd(ctx), gate.MemberRestart(ih))
	for _, component := range kube.Components {
		c := phase.Change{Kind: phase.ChangeRestart, Name: component, Text: versionChange(seen.manifests[component], to)}
		if component == "etcd" {
			c.Text, c.Figures = gate.ExplainRestart(u.Session), gate.QuorumFigures(d.Before, d.After)
		}
		changes = append(changes, c)
	}
	return append(changes, phase.Change{Kind: phase.ChangeRestart, Name: "kubelet", Text: versionChange(seen.kubelet, to)}), nil
}

// plannedEtcd returns the state of etcd that a plan starts from.
func (u *clusterUpgrade) plannedEtcd(ctx context.Context) quorum.Verdict {
	if planned := u.PlannedEtcd(); planned != nil {
		return *planned
	}
	return u.Etcd.Probe(ctx, etcd.Options{ReadOnly: true})
}

// readmitHealthy re-enables the masters that an interrupted run left disabled in the
// balancers. A master that is down is re-enabled after its own upgrade.
func (u *clusterUpgrade) readmitHealthy() phase.Phase {
	healthy := slices.DeleteFunc(u.Cluster.ControlPlanes(), func(ih inventory.Host) bool { return u.nodes[ih.Name].controlPlaneErr != nil })
	return balancer.ReadmitMasters(u.Session, healthy)
}
