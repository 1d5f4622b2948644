package provision

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// tokenLife bounds one join. The token is deleted after the join, so the TTL matters
// only if the installer dies.
const tokenLife = 20 * time.Minute

// joinWorker joins a worker; workers may join all at once.
func (a *apply) joinWorker(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "join", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			h, err := a.host(ih.Name)
			if err != nil {
				return false, err
			}
			seen, err := h.Stat(ctx, kube.KubeletConf)
			if err != nil || len(seen) == 0 {
				return false, err
			}
			client, err := a.anyAPI(ctx)
			if err != nil {
				return false, err
			}
			_, err = client.CoreV1().Nodes().Get(ctx, ih.Name, metav1.GetOptions{})
			if apierrors.IsNotFound(err) {
				return false, nil
			}
			return err == nil, err
		},
		Needs: []phase.Check{a.endpointFrom(ih)},
		Do: func(ctx context.Context) error {
			h, err := a.host(ih.Name)
			if err != nil {
				return err
			}
			// The leftovers of an interrupted join hold no cluster data on a worker.
			if seen, err := h.Stat(ctx, kube.KubeletConf, kube.BootstrapKubeletConf); err != nil {
				return err
			} else if running, err := kube.StepRunning(ctx, h, "kubeadm-join"); err != nil {
				return err
			} else if len(seen) > 0 && !running {
				if err := cleanNode(ctx, h); err != nil {
					return err
				}
			}
			return a.kubeadmJoin(ctx, ih)
		},
		Gate:        []phase.Check{a.kubeletHealthy(ih), a.nodeRegistered(ih)},
		GateTimeout: joinGate,
		After:       []string{"init"},
		Explain:     func(ctx context.Context) ([]phase.Change, error) { return a.explainJoinWorker(ctx, ih) },
		Foresee: func(ctx context.Context, _ []string) (phase.State, []phase.Change, error) {
			changes, err := a.explainJoinWorker(ctx, ih)
			return phase.ToChange, changes, err
		},
	}
}

// nodeRegistered waits for a host's Node to be there: kubeadm join ends when
// the kubelet has its certificate, some time before it registers.
func (s *Site) nodeRegistered(ih inventory.Host) phase.Check {
	return phase.Check{Name: "node " + ih.Name + " to register", Run: func(ctx context.Context) error {
		client, err := s.anyAPI(ctx)
		if err != nil {
			return err
		}
		_, err = client.CoreV1().Nodes().Get(ctx, ih.Name, metav1.GetOptions{})
		return err
	}}
}

func (a *apply) kubeadmJoin(ctx context.Context, ih inventory.Host) error {
	if _, given := a.Cluster.Spec.Kubeadm.KubeletConfiguration["resolvConf"]; !given {
		client, err := a.anyAPI(ctx)
		if err == nil {
			err = client.ForgetResolver(ctx)
		}
		if err != nil {
			return err
		}
	}
	return a.withToken(ctx, ih, func(h host.Host) error {
		return kube.Kubeadm(ctx, h, "join", sayIn(ctx), "--config", kube.JoinConfig)
	})
}

// withToken uploads the join documents with a token for this join only. It deletes the
// token and its file afterwards, even if do fails.
func (a *apply) withToken(ctx context.Context, ih inventory.Host, do func(host.Host) error) (err error) {
	h, err := a.host(ih.Name)
	if err != nil {
		return err
	}
	client, err := a.anyAPI(ctx)
	if err != nil {
		return err
	}
	token, err := client.CreateToken(ctx, tokenLife)
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 15*time.Second)
		defer cancel()
		_, removal := h.Run(ctx, host.Command{Argv: []string{"rm", "-f", kube.DiscoveryFile}})
		err = errors.Join(err, client.DeleteToken(ctx, token), removal)
	}()
	documents, err := kubeadm.JoinDocuments(a.Cluster, ih, kubeadm.Join{DiscoveryFile: kube.DiscoveryFile})
	if err != nil {
		return err
	}
	discovery, err := kubeadm.DiscoveryKubeconfig(a.Cluster, a.endpoint(), a.secrets.ca.CAPEM(), token)
	if err != nil {
		return err
	}
	err = putFiles(ctx, h, []host.File{
		{Path: kube.JoinConfig, Mode: 0o600, Content: documents},
		{Path: kube.DiscoveryFile, Mode: 0o600, Content: discovery, Secret: true},
	})
	if err != nil {
		return err
	}
	return do(h)
}

// sweepTokens deletes what interrupted joins left behind: bootstrap tokens in the
// cluster and discovery files on workers.
func (a *apply) sweepTokens() phase.Phase {
	return phase.Phase{
		Name: "tokens",
		Done: func(ctx context.Context) (bool, error) {
			client, err := a.anyAPI(ctx)
			if err != nil {
				return false, err
			}
			if n, err := client.CountTokens(ctx, kubeadm.InitTokenDescription); err != nil || n > 0 {
				return false, err
			}
			var left atomic.Bool
			err = a.onAll(ctx, a.Cluster.Workers(), func(ctx context.Context, _ inventory.Host, h host.Host) error {
				seen, err := h.Stat(ctx, kube.DiscoveryFile)
				if len(seen) > 0 {
					left.Store(true)
				}
				return err
			})
			return !left.Load(), err
		},
		Do: func(ctx context.Context) error {
			client, err := a.anyAPI(ctx)
			if err != nil {
				return err
			}
			if err := client.DeleteTokens(ctx, kubeadm.InitTokenDescription); err != nil {
				return err
			}
			return a.onAll(ctx, a.Cluster.Workers(), func(ctx context.Context, _ inventory.Host, h host.Host) error {
				return runAll(ctx, h, []string{"rm", "-f", kube.DiscoveryFile})
			})
		},
		After:   []string{"init", "kubeadm-config"},
		Explain: func(context.Context) ([]phase.Change, error) { return explainTokens(), nil },
		// kubeadm always creates a token, whatever its configuration says.
		Foresee: func(context.Context, []string) (phase.State, []phase.Change, error) {
			return phase.ToChange, explainTokens(), nil
		},
	}
}
