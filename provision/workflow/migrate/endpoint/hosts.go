package endpoint

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/endpoint"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/rejoin"
	"github.com/ha-install/ha-install/provision/step/repoint"
	"github.com/ha-install/ha-install/templates/timing"
)

// record stores the change on every master. All have it before anything depends on it.
func (m *move) record(name string, stage state.EndpointStage) phase.Stage {
	change := *m.change
	change.Stage = stage
	due := func(ctx context.Context, h host.Host) ([]host.File, error) {
		wanted, err := state.EndpointRecord.File(change)
		if err != nil {
			return nil, err
		}
		if has, err := system.ReadOptional(ctx, h, wanted.Path); err != nil || slices.Equal(has, wanted.Content) {
			return nil, err
		}
		return []host.File{wanted}, nil
	}
	return phase.InSequence(m.Cluster.ControlPlanes(), func(ih inventory.Host) phase.Phase {
		return m.FileStep(name, ih, session.Files{Due: due, Explain: func(f host.File) phase.Change {
			return phase.Change{Kind: phase.ChangeFile, Name: f.Path, Text: fmt.Sprintf("%s from %s to %s", stage, change.From, change.To)}
		}})
	})
}

// tidy removes the record last: a run that finds none has nothing left to do.
func (m *move) tidy(ih inventory.Host) phase.Phase {
	h := m.On(ih.Name)
	return phase.Phase{
		Name: "tidy", Host: ih.Name,
		Do:      func(ctx context.Context) error { return state.EndpointRecord.Remove(ctx, h) },
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeClean, Name: state.EndpointRecord.Path}),
	}
}

// certificates changes the names of the API servers.
func (m *move) certificates(add, drop []string) phase.Stage {
	return rejoin.Names(m.Kit, m.Cluster.ControlPlanes(), add, drop, m.explainCertificate)
}

func (m *move) explainCertificate(f host.File) phase.Change {
	text := "also for " + m.Cluster.EndpointSettings().String()
	if m.Finish {
		text = "no longer for " + m.change.From.String()
	}
	return phase.Change{Kind: phase.ChangeCertificate, Name: f.Path, Text: text, Withheld: phase.WithheldSecret}
}

func apiServerOf(ih inventory.Host) string { return net.JoinHostPort(ih.IP().String(), layout.APIPort) }

// documents edits the kubeadm documents that a master keeps. An upgrade compares them with
// kubeadm-config and the inventory, to find manual edits and due restarts.
func (m *move) documents(ih inventory.Host) phase.Phase {
	due := func(ctx context.Context, h host.Host) (files []host.File, _ error) {
		for _, path := range []string{kubehost.InitConfig, layout.SettingsFile, layout.StoredConfigFile} {
			content, err := system.ReadOptional(ctx, h, path)
			if err == nil {
				content, err = repoint.Documents(m.Cluster, content)
			}
			if err != nil {
				return nil, fmt.Errorf("%s: %w", path, err)
			}
			if content != nil {
				files = append(files, host.File{Path: path, Mode: 0o600, Content: content})
			}
		}
		return files, nil
	}
	return m.FileStep("documents", ih, session.Files{Due: due, Explain: m.explainFile})
}

func (m *move) explainFile(f host.File) phase.Change {
	return phase.Change{Kind: phase.ChangeFile, Name: f.Path, Text: "for the endpoint " + m.Endpoint(), Withheld: phase.WithheldSecret}
}

// staleKubeconfigs returns a node's kubeconfigs with the endpoint, if they lead elsewhere. Those that
// lead to a master's own API server stay.
func (m *move) staleKubeconfigs(ctx context.Context, ih inventory.Host, h host.Host) (files []host.File, _ error) {
	paths := []string{kubehost.KubeletConf}
	if ih.Role == inventory.RoleControlPlane {
		paths = append(paths, kubehost.AdminConf, kubehost.SuperAdminConf)
	}
	for _, path := range paths {
		content, err := system.ReadOptional(ctx, h, path)
		if err == nil {
			content, err = repoint.Kubeconfig(content, m.Endpoint(), func(server string) bool { return server != apiServerOf(ih) })
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		if content != nil {
			files = append(files, host.File{Path: path, Mode: 0o600, Content: content})
		}
	}
	return files, nil
}

// reach proves the new endpoint from a node. A name may still lead to the old VIP, so the new one
// is also tried by its address.
func (m *move) reach(ih inventory.Host) phase.Phase {
	checks := []phase.Check{{Name: "all masters at " + m.Endpoint() + ", from " + ih.Name, Run: func(ctx context.Context) error {
		return endpoint.CheckAllBackendsAnswer(ctx, m.Session, ih)
	}}}
	if ih.Role == inventory.RoleWorker && !m.Cluster.BalancesLocally() { // many clients disturb each other's round robin
		checks[0] = gate.EndpointReachableFrom(m.Session, ih)
	}
	if vip := m.Cluster.Spec.LoadBalancer.VIP; vip != "" && !strings.EqualFold(vip, m.Cluster.Spec.Endpoint.Host) {
		checks = append(checks, phase.Check{Name: "the VIP from " + ih.Name, Run: func(ctx context.Context) error {
			ca, err := endpoint.ClusterCA(ctx, m.Session)
			if err == nil {
				_, err = endpoint.ServedFingerprint(ctx, m.On(ih.Name), net.JoinHostPort(vip, strconv.Itoa(m.Cluster.Spec.Endpoint.Port)), ca)
			}
			return err
		}})
	}
	return phase.Phase{Name: "reach", Host: ih.Name, Gate: checks}
}

// moveNode gives a node its new kubeconfigs. A kubelet reads its own only when it starts.
func (m *move) moveNode(ih inventory.Host) phase.Phase {
	files, due := m.kubeconfigs[ih.Name]
	how := controlplane.RestartNothing
	var changes []phase.Change
	for _, f := range files {
		changes = append(changes, m.explainFile(f))
	}
	if len(files) == 0 || files[0].Path == kubehost.KubeletConf { // without files, an interrupted run owes the restart
		how, changes = controlplane.RestartKubelet, append(changes, phase.Change{Kind: phase.ChangeRestart, Name: "kubelet", Text: "pods keep running"})
	}
	return phase.Phase{
		Name: "kubeconfigs", Host: ih.Name, Explain: phase.Explains(changes...),
		Done: func(context.Context) (bool, error) { return !due, nil },
		Do: func(ctx context.Context) error {
			return controlplane.SwapFiles(ctx, m.On(ih.Name), ih, files, how)
		},
		Gate: []phase.Check{gate.KubeletHealthy(m.Session, ih), gate.NodeReady(m.Session, ih)}, GateTimeout: timing.RestartTimeout,
	}
}
