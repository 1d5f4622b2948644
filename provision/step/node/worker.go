package node

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/kubeadm"
	"github.com/ha-install/ha-install/templates/timing"
)

// JoinWorker joins a worker; workers may join all at once.
func JoinWorker(k *Kit, ih inventory.Host) phase.Phase {
	h := k.On(ih.Name)
	return phase.Phase{
		Name: "join", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			seen, err := h.Stat(ctx, kubehost.KubeletConf)
			if err != nil || len(seen) == 0 {
				return false, err
			}
			return session.HasNode(ctx, k.Session, ih.Name)
		},
		Needs: []phase.Check{gate.EndpointReachableFrom(k.Session, ih)},
		Do: k.WithAPI(func(ctx context.Context, client *kube.Client) error {
			if lost, err := lostKubeconfig(ctx, k, ih); lost != nil || err != nil {
				return cmp.Or(err, hostfiles.Put(ctx, h, lost))
			}
			// The leftovers of an interrupted join hold no cluster data on a worker.
			if seen, err := h.Stat(ctx, kubehost.KubeletConf, kubehost.BootstrapKubeletConf); err != nil {
				return err
			} else if running, err := kubehost.StepRunning(ctx, h, "kubeadm-join"); err != nil {
				return err
			} else if len(seen) > 0 && !running {
				if err := Clean(ctx, h); err != nil {
					return err
				}
			}
			return kubeadmJoin(ctx, k, client, ih)
		}),
		Gate:        []phase.Check{gate.KubeletHealthy(k.Session, ih), gate.NodeRegistered(k.Session, ih)},
		GateTimeout: timing.JoinTimeout,
		After:       []string{"init", repairPhase},
		Explain: func(ctx context.Context) ([]phase.Change, error) {
			if lost, err := lostKubeconfig(ctx, k, ih); lost != nil && err == nil {
				return ExplainFiles(ctx, k, h, lost)
			}
			return explainJoinWorker(ctx, k.Session, ih)
		},
		Foresee: func(ctx context.Context, _ []string) (phase.State, []phase.Change, error) {
			changes, err := explainJoinWorker(ctx, k.Session, ih)
			if k.Facts[ih.Name].RepairNode { // only if its kubelet does not register
				return phase.NotKnown, changes, err
			}
			return phase.ToChange, changes, err
		},
	}
}

func kubeadmJoin(ctx context.Context, k *Kit, client *kube.Client, ih inventory.Host) error {
	if _, given := k.Cluster.Spec.Kubeadm.KubeletConfiguration["resolvConf"]; !given {
		if err := client.UnsetResolvConf(ctx); err != nil {
			return err
		}
	}
	return withJoinToken(ctx, k, client, ih, func(h host.Host) error {
		return kubehost.Kubeadm(ctx, h, "join", phase.Sayer(ctx), "--config", kubehost.JoinConfig)
	})
}

// withJoinToken uploads the join documents with a token for this join only. It deletes the
// token and its file afterwards, even if do fails.
func withJoinToken(ctx context.Context, k *Kit, client *kube.Client, ih inventory.Host, do func(host.Host) error) (err error) {
	h := k.On(ih.Name)
	token, err := client.CreateToken(ctx, timing.JoinTokenTTL)
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := timing.WithTimeout(context.WithoutCancel(ctx), 15*time.Second, timing.SurveyTrips)
		defer cancel()
		_, removal := h.Run(ctx, host.Command{Argv: []string{"rm", "-f", kubehost.DiscoveryFile}})
		err = errors.Join(err, client.DeleteToken(ctx, token), removal)
	}()
	documents, err := kubeadm.JoinDocuments(k.Cluster, ih, kubeadm.Join{DiscoveryFile: kubehost.DiscoveryFile})
	if err != nil {
		return err
	}
	discovery, err := kubeadm.DiscoveryKubeconfig(k.Cluster, k.Endpoint(), k.Secrets.CA.CAPEM(), token)
	if err != nil {
		return err
	}
	err = hostfiles.Put(ctx, h, append(hostfiles.FromTemplates(templates.KubeletDropIn(ih)),
		host.File{Path: kubehost.JoinConfig, Mode: 0o600, Content: documents},
		host.File{Path: kubehost.DiscoveryFile, Mode: 0o600, Content: discovery, Secret: true},
	))
	if err != nil {
		return err
	}
	return do(h)
}

// DeleteLeftoverTokens deletes what interrupted joins left behind: bootstrap tokens in the
// cluster and discovery files on workers.
func DeleteLeftoverTokens(s *session.Session) phase.Phase {
	return phase.Phase{
		Name: "tokens",
		Done: session.FromAPI(s, func(ctx context.Context, client *kube.Client) (bool, error) {
			if n, err := client.CountTokens(ctx, kubeadm.InitTokenDescription); err != nil || n > 0 {
				return false, err
			}
			left, err := s.Where(ctx, s.Cluster.Workers(), system.Has(kubehost.DiscoveryFile))
			return len(left) == 0, err
		}),
		Do: s.WithAPI(func(ctx context.Context, client *kube.Client) error {
			if err := client.DeleteTokens(ctx, kubeadm.InitTokenDescription); err != nil {
				return err
			}
			return s.Each(ctx, s.Cluster.Workers(), func(ctx context.Context, _ inventory.Host, h host.Host) error {
				return system.RunAll(ctx, h, []string{"rm", "-f", kubehost.DiscoveryFile})
			})
		}),
		After:   []string{"init", "kubeadm-config"},
		Explain: phase.Explains(explainTokens()...),
		// kubeadm always creates a token, whatever its configuration says.
		Foresee: phase.Foresees(phase.ToChange, explainTokens()...),
	}
}

func explainJoinWorker(ctx context.Context, s *session.Session, ih inventory.Host) ([]phase.Change, error) {
	seen, err := s.On(ih.Name).Stat(ctx, kubehost.KubeletConf, kubehost.BootstrapKubeletConf)
	if err != nil {
		return nil, err
	}
	var explained []phase.Change
	if len(seen) > 0 {
		explained = append(explained, phase.Change{
			Kind: phase.ChangeClean, Name: ih.Name,
			Text: "what an earlier join left; keys are moved aside",
		})
	}
	return append(explained, phase.Change{
		Kind: phase.ChangeRun, Name: "kubeadm join",
		Text: "with a token that is deleted afterwards",
	}, phase.Change{Kind: phase.ChangeStart, Name: "kubelet"}), nil
}

func explainTokens() []phase.Change {
	return []phase.Change{{Kind: phase.ChangeObject, Name: "bootstrap tokens", Text: "those of ended joins are deleted"}}
}
