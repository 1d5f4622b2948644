package controlplane

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/endpoint"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates/kubeadm"
	"github.com/ha-install/ha-install/templates/timing"
)

// Init runs kubeadm init on the first master. kubeadm reuses existing certificates,
// kubeconfigs and a running etcd. An interrupted init is therefore rerun, ignoring the
// preflight errors about its own files and ports.
func Init(k *node.Kit) phase.Phase {
	ih := k.First
	return gate.Watched(k.Session, ih, phase.Phase{
		Name: "init", Host: ih.Name,
		Done:        func(ctx context.Context) (bool, error) { return initFinished(ctx, k) },
		Do:          func(ctx context.Context) error { return initWhileLoading(ctx, k) },
		Gate:        []phase.Check{gate.QuorumWhileJoining(k.Session, "init "+ih.Name, k.First), gate.ComponentsRunning(k.Session, ih)},
		GateTimeout: timing.JoinTimeout,
		ForAll:      true,
		Explain:     func(ctx context.Context) ([]phase.Change, error) { return explainInit(ctx, k) },
	})
}

// initWhileLoading outlasts the four minutes that kubeadm gives the control plane. If etcd or the API server still
// loads a backup by then, it waits for them, and runs init again.
func initWhileLoading(ctx context.Context, k *node.Kit) error {
	err := runInit(ctx, k)
	if err == nil || !k.StartsFromBackup() {
		return err
	}
	if work, _ := gate.Loading(k.Session, k.First)(ctx); work.What == "" { // also if the host does not answer
		return err
	}
	waiting, cancel := phase.WithStallTimeout(ctx, timing.RestartTimeout, 0)
	defer cancel()
	if stalled := phase.Wait(waiting, gate.UnlessCrashing(k.Session, k.First, time.Now(), gate.APIReady(k.Session, k.First))); stalled != nil {
		return errors.Join(stalled, err)
	}
	return runInit(ctx, k)
}

func runInit(ctx context.Context, k *node.Kit) error {
	ih := k.First
	h := k.On(ih.Name)
	if k.InitStarted {
		if err := requireNoOtherEtcd(ctx, k.Session, ih); err != nil {
			return err
		}
	}
	if err := moveStaleKubeadmFiles(ctx, k, ih, kubeadm.Init{}); err != nil {
		return err
	}
	// Read again: an earlier attempt in this run may have started etcd.
	facts, err := node.ReadHostFacts(ctx, h)
	if err != nil {
		return err
	}
	first, err := findFirstEtcd(ctx, k)
	if err == nil && first == etcdToCreate {
		err = createFirstEtcd(ctx, k, initIgnores(k, facts.Etcd))
	}
	if err == nil {
		err = uploadDocuments(ctx, k, ih, kubehost.InitConfig, first.config())
	}
	if err != nil {
		return err
	}
	defer sampleEtcd(ctx, k.Session)()
	// kubeadm waits four minutes for a component that crashes. It is left to end by itself.
	watched := gate.UnlessCrashing(k.Session, ih, time.Now().Add(manifestsWritten), phase.Check{Name: "kubeadm init", Run: func(ctx context.Context) error {
		return kubehost.Kubeadm(ctx, h, "init", phase.Sayer(ctx),
			"--config", kubehost.InitConfig, "--skip-token-print", "--skip-certificate-key-print",
			"--ignore-preflight-errors", strings.Join(initIgnores(k, facts.Etcd || first == etcdToCreate), ","))
	}})
	return endpoint.WithBalancerFaults(ctx, k.Session, watched.Run(ctx))
}

// manifestsWritten is when kubeadm init has replaced the manifests of an earlier attempt.
const manifestsWritten = 10 * time.Second

// sampleEtcd probes etcd until it has a leader, or until stop is called. The gate wants a leader
// that has been stable for a second, which then passes while kubeadm runs.
func sampleEtcd(ctx context.Context, s *session.Session) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var sampling sync.WaitGroup
	sampling.Go(func() {
		for phase.Pause(ctx, time.Second) {
			if s.Etcd.Probe(ctx, etcd.Options{ReadOnly: true}).LeaderID != 0 {
				return
			}
		}
	})
	return func() { cancel(); sampling.Wait() }
}

// initIgnores lists the kubeadm preflight errors to ignore. etcd's directory may be a mount point,
// which is not empty even without a member.
func initIgnores(k *node.Kit, etcdStarted bool) []string {
	ignores := append([]string{"DirAvailable--var-lib-etcd"}, k.Cluster.Spec.Preflight.IgnoreErrors...)
	if etcdStarted {
		ignores = append(ignores, resumeIgnores()...)
	}
	return ignores
}

// resumeIgnores lists the kubeadm preflight errors that an interrupted init causes.
func resumeIgnores() []string {
	ignores := []string{"Port-6443", "Port-10259", "Port-10257", "Port-10250", "Port-2379", "Port-2380"}
	for _, component := range kube.Components {
		ignores = append(ignores, "FileAvailable--etc-kubernetes-manifests-"+component+".yaml")
	}
	return ignores
}

// initFinished reports whether kubeadm init has finished on any master. It checks for the
// addons, which kubeadm creates last.
func initFinished(ctx context.Context, k *node.Kit) (bool, error) {
	if !k.InitStarted {
		return false, nil
	}
	client, err := k.AnyAPI(ctx)
	if err != nil {
		return false, checkInitResumable(ctx, k, err)
	}
	for _, name := range []string{"kubeadm-config", "kubelet-config", "kube-proxy", "coredns"} {
		if name == kube.KubeProxy && k.Cluster.Spec.Network.CNI.WithoutKubeProxy() {
			continue
		}
		_, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
	}
	return true, nil
}

// checkInitResumable returns nil if the API is down because init was interrupted. It returns
// an error for an existing cluster that is down, which must not be initialised again.
func checkInitResumable(ctx context.Context, k *node.Kit, cause error) error {
	if err := requireNoOtherEtcd(ctx, k.Session, k.First); err != nil {
		return errors.Join(err, cause)
	}
	return nil
}

// requireNoOtherEtcd fails if any master other than ih has an etcd manifest or etcd data.
func requireNoOtherEtcd(ctx context.Context, s *session.Session, ih inventory.Host) error {
	return s.Each(ctx, inventory.WithoutHost(s.Cluster, ih.Name).ControlPlanes(), func(ctx context.Context, _ inventory.Host, h host.Host) error {
		has, err := system.Exists(ctx, h, layout.EtcdManifest, layout.EtcdMemberDir)
		if has {
			return fmt.Errorf("it has etcd data, and no API server of the cluster answers: this is a cluster that is down, not a new one; run `ha-install status INVENTORY`")
		}
		return err
	})
}

func explainInit(ctx context.Context, k *node.Kit) ([]phase.Change, error) {
	ih := k.First
	h := k.On(ih.Name)
	made, err := credentialsToGenerate(ctx, k, ih, h, kubeadm.Init{})
	if err != nil {
		return nil, err
	}
	first, err := findFirstEtcd(ctx, k)
	if err != nil {
		return nil, err
	}
	documents, err := k.Documents(ctx, ih, first.config())
	if err != nil {
		return nil, err
	}
	explained, err := node.ExplainFiles(ctx, k, h, []host.File{{Path: kubehost.InitConfig, Mode: 0o600, Content: documents}})
	if err != nil {
		return nil, err
	}
	explained = append(explained, explainNewCertificates(made)...)
	text := "etcd, the API server and the other static pods are made on " + ih.Name
	if k.InitStarted {
		text = "an init that broke off is taken up"
	}
	member := k.PredictNewMember(ih, nil)
	member.Text = "the first voter"
	if k.InitStarted { // it may already vote, but etcd is not queried until init has finished
		member.Figures = nil
	}
	return append(explained, phase.Change{
		Kind: phase.ChangeRun, Name: "kubeadm init", Text: text,
	}, member, phase.Change{Kind: phase.ChangeStart, Name: "kubelet"}), nil
}
