package controlplane

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/balancer"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/hostfiles"
	"github.com/ha-install/ha-install/provision/kubehost"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// credentialsToGenerate lists the certificates and kubeconfigs that kubeadm will generate on
// a master.
func credentialsToGenerate(ctx context.Context, k *node.Kit, ih inventory.Host, h host.Reader, o kubeadm.Init) ([]string, error) {
	old, err := StaleKubeadmFiles(ctx, k, ih, o)
	if err != nil || len(old) > 0 {
		return layout.MasterCredentials, err
	}
	return hostfiles.Missing(ctx, h, layout.MasterCredentials)
}

func explainInit(ctx context.Context, k *node.Kit) ([]phase.Change, error) {
	ih := k.First
	h, err := k.Host(ih.Name)
	if err != nil {
		return nil, err
	}
	made, err := credentialsToGenerate(ctx, k, ih, h, kubeadm.Init{})
	if err != nil {
		return nil, err
	}
	documents, err := k.Documents(ih, kubeadm.Init{})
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

func explainPrepare(ctx context.Context, k *node.Kit, ih inventory.Host) ([]phase.Change, error) {
	h, err := k.Host(ih.Name)
	if err != nil {
		return nil, err
	}
	made, err := credentialsToGenerate(ctx, k, ih, h, JoinerConfig)
	return explainNewCertificates(made), err
}

func explainJoin(ctx context.Context, k *node.Kit, ih inventory.Host) ([]phase.Change, error) {
	found, err := gatherJoinFacts(ctx, k.Session, ih)
	if err != nil {
		return nil, err
	}
	clean := phase.Change{Kind: phase.ChangeClean, Name: ih.Name, Text: "what an earlier join left; keys and etcd's data are moved aside"}
	var explained []phase.Change
	switch found.action() {
	case joinRefuse:
		return nil, found.refusal(ih.Name)
	case joinRollBack:
		if found.member != nil {
			explained = append(explained, phase.Change{
				Kind: phase.ChangeMembership, Name: ih.Name,
				Text: "learner " + found.member.ID.String() + " of an earlier join is removed",
			})
		}
		explained = append(explained, clean)
	case joinFinish:
		return []phase.Change{{Kind: phase.ChangeRun, Name: "kubeadm", Text: "it votes already; its Node is marked as control plane"}}, nil
	case joinFresh:
		op := quorum.Operation{Kind: quorum.OpAddLearner, Host: ih.Name, PeerURL: layout.PeerURL(ih), HostEmpty: true}
		v := found.verdict
		if planned := k.PlannedEtcd(); planned != nil { // an earlier planned join resolves any learner that blocks this one now
			v = *planned
		}
		if d := quorum.Project(v, op); !d.Allowed && d.Definite {
			return nil, &quorum.Error{What: op.String(), Reason: d.Reason, Run: d.Run, Verdict: v, Decision: &d}
		}
	}
	member := k.PredictNewMember(ih, &found.verdict)
	if found.action() == joinPromote {
		member.New, member.Text = false, "learner "+found.member.ID.String()+" of an earlier join is promoted when it has caught up"
	}
	return append(explained, member, explainComponentsStart(ih)), nil
}

// explainComponentsStart is the plan entry for starting a new master's components.
func explainComponentsStart(ih inventory.Host) phase.Change {
	return phase.Change{Kind: phase.ChangeStart, Name: "kubelet", Text: "with etcd, the API server and the other static pods of " + ih.Name}
}

// predictJoin predicts a join before the cluster exists. The result is unknown if the host
// already has etcd files.
func predictJoin(k *node.Kit, ih inventory.Host) (phase.State, []phase.Change, error) {
	if k.Facts[ih.Name].Etcd {
		return phase.NotKnown, nil, nil
	}
	return phase.ToChange, []phase.Change{k.PredictNewMember(ih, nil), explainComponentsStart(ih)}, nil
}

func explainClusterState() []phase.Change {
	return []phase.Change{{
		Kind: phase.ChangeObject, Name: "ConfigMap kube-system/" + layout.KubeadmConfigMap,
		Text: "etcd.local.extraArgs: initial-cluster-state=" + StateExists,
	}}
}

// hardenChange returns the plan entries for restarting one member with a hardened manifest.
func hardenChange(k *node.Kit, ih inventory.Host, v quorum.Verdict, diff phase.Change) []phase.Change {
	d := quorum.Project(v, gate.MemberRestart(ih))
	changes := []phase.Change{diff}
	if k.Established {
		changes = append(changes, balancer.ExplainDrain(k.Session, ih)...)
	}
	shutdown := "together with its etcd"
	if k.Established {
		shutdown = "it sends its clients to the others before it ends"
	}
	return append(changes,
		phase.Change{Kind: phase.ChangeRestart, Name: "kube-apiserver", Text: shutdown},
		phase.Change{
			Kind: phase.ChangeRestart, Name: "etcd",
			Text:    "one member; the others hold quorum meanwhile",
			Figures: gate.QuorumFigures(d.Before, d.After),
		})
}

func explainHarden(ctx context.Context, k *node.Kit, ih inventory.Host) ([]phase.Change, error) {
	h, err := k.Host(ih.Name)
	if err != nil {
		return nil, err
	}
	manifest, err := h.ReadFile(ctx, layout.EtcdManifest)
	if err != nil {
		return nil, err
	}
	changed, _, err := HardenedManifest(manifest)
	if err != nil {
		return nil, err
	}
	planned := k.PlannedEtcd()
	if planned == nil {
		v := k.Etcd.Probe(ctx, etcd.Options{})
		planned = &v
	}
	return hardenChange(k, ih, *planned, node.ExplainFile(k, host.File{
		Path: layout.EtcdManifest, Mode: 0o600, Content: changed,
	}, manifest, true)), nil
}

// predictHarden predicts a change only for the first master of a new cluster. Joins
// already write a hardened manifest; kubeadm init does not.
func predictHarden(k *node.Kit, ih inventory.Host) (phase.State, []phase.Change, error) {
	if k.Established || ih.Name != k.First.Name {
		return phase.AlreadyDone, nil, nil
	}
	v := quorum.Verdict{}
	if planned := k.PlannedEtcd(); planned != nil {
		v = *planned
	}
	v.State = quorum.Pass // the preceding gate ensures this
	return phase.ToChange, hardenChange(k, ih, v, phase.Change{
		Kind: phase.ChangeFile, Name: layout.EtcdManifest, Text: StateFlag + StateExists,
	}), nil
}

// explainNewCertificates returns plan entries, without content, for certificates that kubeadm
// will generate.
func explainNewCertificates(missing []string) []phase.Change {
	var made []phase.Change
	for _, p := range missing {
		made = append(made, phase.Change{Kind: phase.ChangeCertificate, Name: p, New: true, Withheld: phase.WithheldSecret})
	}
	return made
}
