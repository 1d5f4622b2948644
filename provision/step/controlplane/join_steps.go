package controlplane

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates/kubeadm"
	"github.com/ha-install/ha-install/templates/timing"
)

// A master joins through kubeadm's init phases, not through `kubeadm join`. It already has
// the CA set, so it signs its own certificates and its kubelet's, with no token or
// discovery. Work that needs no quorum runs on all masters in parallel, ahead of time.
// Only the etcd membership change runs one master at a time, behind our quorum gate.

var prepareMasterScript = shell.Script(scripts, "controlplane/prepare_master.sh", nil)
var startLearnerScript = shell.Script(scripts, "controlplane/start_learner.sh", nil)

var finalManifestsScript = shell.Script(scripts, "controlplane/final_manifests.sh", shell.Values{
	"KEEP":             SaveDocumentsFunction,
	"STOP_PROCESS":     StopProcessFunctions,
	"SETTINGS_FILE":    layout.SettingsFile,
	"KUBELET_ROTATION": kubeletRotationScript,
})

var kubeletRotationScript = shell.Script(scripts, "controlplane/kubelet_rotation.sh", shell.Values{
	"KUBELET_CONF": kubehost.KubeletConf,
})

// FinishJoinScript marks the Node as control plane.
var FinishJoinScript = shell.Script(scripts, "controlplane/finish_join.sh", shell.Values{"KUBELET_ROTATION": kubeletRotationScript})

// Names of the detached steps, under which their output is kept on the host.
const (
	StepPrepare = "column-prepare"
	StepStart   = "column-start"
	StepSettle  = "column-settle"
	StepFinish  = "column-finish"
)

// Prepare generates a master's certificates and kubeconfigs. It needs no quorum, so it
// runs on all joining masters in parallel while the first is initialised.
func Prepare(k *node.Kit, ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "prepare", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			h := k.On(ih.Name)
			if k.Facts[ih.Name].Etcd { // already prepared, even if files were deleted since
				return true, nil
			}
			seen, err := h.Stat(ctx, layout.MasterCredentials...)
			if err != nil || len(seen) < len(layout.MasterCredentials) {
				return false, err
			}
			if old, err := StaleKubeadmFiles(ctx, k, ih, JoinerConfig); err != nil || len(old) > 0 {
				return false, err
			}
			due, err := unbridged(ctx, k, h)
			return len(due) == 0, err
		},
		Do:      func(ctx context.Context) error { return generateCredentials(ctx, k, ih) },
		Explain: func(ctx context.Context) ([]phase.Change, error) { return explainPrepare(ctx, k, ih) },
	}
}

// JoinerConfig selects the kubeadm configuration for a joining master.
var JoinerConfig = kubeadm.Init{EtcdExisting: true}

func generateCredentials(ctx context.Context, k *node.Kit, ih inventory.Host) error {
	if err := moveStaleKubeadmFiles(ctx, k, ih, JoinerConfig); err != nil {
		return err
	}
	if err := runKubeadmStepAt(ctx, k, ih, kubehost.InitConfig, StepPrepare, prepareMasterScript, JoinerConfig); err != nil {
		return err
	}
	h := k.On(ih.Name)
	due, err := unbridged(ctx, k, h)
	if err != nil || len(due) == 0 {
		return err
	}
	return hostfiles.Put(ctx, h, due)
}

// unbridged returns a new master's certificates with the bridge of a rotation that is finishing. etcd
// loads its CA once, so members that have not restarted yet trust only the old one.
func unbridged(ctx context.Context, k *node.Kit, h host.Reader) (due []host.File, _ error) {
	r := k.Admission().Rotation
	for _, path := range layout.MasterCredentials {
		if r == nil || !r.Finishing || !strings.HasSuffix(path, ".crt") {
			continue
		}
		chain, err := h.ReadFile(ctx, path)
		if err != nil {
			return nil, err
		}
		if chain = r.WithBridge(chain); chain != nil {
			due = append(due, host.File{Path: path, Mode: 0o644, Content: chain})
		}
	}
	return due, nil
}

// awaitJoinSteps waits for detached join steps that a killed run left running on the host.
func awaitJoinSteps(ctx context.Context, s *session.Session, ih inventory.Host) error {
	for _, step := range []string{StepPrepare, StepStart, StepSettle, StepFinish} {
		if err := kubehost.AwaitStep(ctx, s.On(ih.Name), step, phase.Sayer(ctx)); err != nil {
			return err
		}
	}
	return nil
}

// startLearner starts the kubelet and etcd for the first time. members is etcd's member
// list, with or without the new member.
func startLearner(ctx context.Context, k *node.Kit, ih inventory.Host, members []quorum.Member) error {
	return RunKubeadmStep(ctx, k, ih, StepStart, startLearnerScript, kubeadm.Init{
		EtcdExisting: true, InitialCluster: initialCluster(ih, members),
	})
}

// finishJoin marks the Node as soon as the local API server answers, about 2 s before
// that is ready; the gate waits for readiness. A kubelet that has not registered yet is
// restarted, to skip its back-off of up to 7 s.
func finishJoin(ctx context.Context, k *node.Kit, ih inventory.Host) error {
	waiting, cancel := phase.WithStallTimeout(ctx, timing.RestartTimeout, 0)
	defer cancel()
	backsOff := false
	knowsNode := phase.Check{Name: "the API server of " + ih.Name + " to know its node", Run: k.WithAPIOf(ih, func(ctx context.Context, client *kube.Client) error {
		_, err := client.CoreV1().Nodes().Get(ctx, ih.Name, metav1.GetOptions{})
		backsOff = apierrors.IsNotFound(err)
		if backsOff {
			return nil
		}
		return err
	})}
	if err := phase.Wait(waiting, gate.UnlessCrashing(k.Session, ih, time.Now(), knowsNode)); err != nil {
		return err
	}
	h := k.On(ih.Name)
	if backsOff {
		if err := system.RunAll(ctx, h, []string{"systemctl", "restart", "kubelet.service"}); err != nil {
			return err
		}
	}
	if err := node.FirstTaints(k.Cluster, ih).Remove(ctx, h); err != nil {
		return err
	}
	return RunKubeadmStep(ctx, k, ih, StepFinish, FinishJoinScript, kubeadm.Init{EtcdExisting: true})
}

// initialCluster builds etcd's --initial-cluster value from all voters and the new member.
func initialCluster(ih inventory.Host, members []quorum.Member) string {
	own := layout.PeerURL(ih)
	var parts []string
	for _, m := range members {
		if m.ID != 0 && m.PeerURL != own && m.Role == quorum.Voter {
			parts = append(parts, m.Name+"="+m.PeerURL)
		}
	}
	return strings.Join(append(parts, ih.Name+"="+own), ",")
}

// promoteBudget is how long a learner may make no progress. After that the join is rolled back.
const promoteBudget = 3 * time.Minute

// addMember adds the host as a learner, starts its control plane components, and promotes
// it once it has caught up.
func addMember(ctx context.Context, k *node.Kit, ih inventory.Host) error {
	op := quorum.Operation{Kind: quorum.OpAddLearner, Host: ih.Name, PeerURL: layout.PeerURL(ih), HostEmpty: true}
	verdict, err := gate.Allow(ctx, k.Session, op, quorum.Want{}, etcd.PreGateBudget)
	if err != nil {
		return err
	}
	if err := requireSpaceToJoin(ctx, k.Session, ih, verdict); err != nil {
		return asFailure(err)
	}
	adding, cancel := timing.WithTimeout(ctx, etcd.PreGateBudget, timing.SurveyTrips)
	defer cancel()
	learner, err := k.Etcd.AddLearner(adding, op.PeerURL, ih.Name)
	if err != nil {
		return err
	}
	if err := startLearner(ctx, k, ih, verdict.Members); err != nil {
		return err
	}
	return promoteLearner(ctx, k, ih, learner.ID, verdict.LargestDatabase())
}

// A failing kubelet gets less time than a learner, since nothing can start without it.
// systemd restarts it every 2 s.
const (
	kubeletBudget      = 90 * time.Second
	maxKubeletRestarts = 5
)

// awaitKubelet waits for a newly started kubelet. It fails early on a crash loop.
func awaitKubelet(ctx context.Context, s *session.Session, ih inventory.Host) error {
	ctx, cancel := timing.WithTimeout(ctx, kubeletBudget, timing.SurveyTrips)
	defer cancel()
	healthy := gate.KubeletHealthy(s, ih)
	return phase.Wait(ctx, phase.Check{Name: healthy.Name, Run: func(ctx context.Context) error {
		err := healthy.Run(ctx)
		if err == nil {
			return nil
		}
		deaths, counting := kubehost.KubeletRestarts(ctx, s.On(ih.Name))
		if counting == nil && deaths >= maxKubeletRestarts {
			return phase.Final(&kubehost.KubeletError{Host: ih.Name, Deaths: deaths})
		}
		return errors.Join(err, counting)
	}})
}

// installFinalManifests waits until the learner has a raft log, then restarts it with its final
// manifest and starts the other control plane components. This is safe: a learner has no
// vote, and the leader resends what it lacks, even in the middle of a small snapshot. It is also faster: if
// etcd's first snapshot already contains its own publish request, it waits 7 s for a reply
// that it has missed (publishV3 in etcd's server.go).
func installFinalManifests(ctx context.Context, k *node.Kit, ih inventory.Host, id quorum.MemberID) error {
	if err := k.Etcd.AwaitName(ctx, id); err != nil {
		return err
	}
	h := k.On(ih.Name)
	manifest, err := h.ReadFile(ctx, layout.EtcdManifest)
	if err != nil {
		return err
	}
	if _, changed, err := HardenedManifest(manifest); err != nil || !changed {
		return err
	}
	if err := node.FirstTaints(k.Cluster, ih).Add(ctx, h); err != nil { // it registers once its own API server runs
		return err
	}
	return StartKubeletAfterFailure(ctx, h, RunKubeadmStep(ctx, k, ih, StepSettle, finalManifestsScript, kubeadm.Init{EtcdExisting: true}, layout.EtcdArgument(ih)))
}

// promoteLearner makes the learner a voter once it has caught up and a fresh quorum check passes.
func promoteLearner(ctx context.Context, k *node.Kit, ih inventory.Host, id quorum.MemberID, database int64) error {
	phase.Say(ctx, fmt.Sprintf("learner %s gets its vote when it has caught up", id))
	if err := awaitKubelet(ctx, k.Session, ih); err != nil {
		return err
	}
	if database > etcd.SmallDatabase {
		if err := awaitDatabase(ctx, k.Session, ih); err != nil {
			return err
		}
	}
	k.Etcd.PreloadPeers(ctx, ih.Name)
	starting, cancel := phase.WithStallTimeout(ctx, promoteBudget, timing.SurveyTrips)
	defer cancel()
	if err := installFinalManifests(starting, k, ih, id); err != nil {
		return err
	}
	if err := phase.Wait(starting, gate.EtcdServes(k.Session, ih)); err != nil {
		return err
	}
	promotion := quorum.Operation{Kind: quorum.OpPromote, Host: ih.Name, ID: id}
	if _, err := gate.Allow(ctx, k.Session, promotion, quorum.Want{}, promoteBudget); err != nil {
		return err
	}
	promoting, cancel := timing.WithTimeout(ctx, promoteBudget, timing.SurveyTrips)
	defer cancel()
	return k.Etcd.Promote(promoting, id)
}

func explainPrepare(ctx context.Context, k *node.Kit, ih inventory.Host) ([]phase.Change, error) {
	made, err := credentialsToGenerate(ctx, k, ih, k.On(ih.Name), JoinerConfig)
	return explainNewCertificates(made), err
}
