package podnetwork

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/clusterdns"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
)

const dnsRolloutTimeout = 2 * time.Minute

var scaleDownDNS = phase.Change{
	Kind: phase.ChangeObject, Name: "Deployment kube-system/" + kube.CoreDNS,
	Text: "scaled to 0 once every node has its own CoreDNS",
}

// dnsStep moves lookups to the DaemonSet's current pods without losing one.
type dnsStep struct {
	session *session.Session
	objects phase.Phase
	rollout *DNSRollout
}

// DNSRollout ties a run's phase dns, which does not wait long for a pod, to its phase verify-pods.
type DNSRollout struct{ unfinished bool }

// RollOutDNS gives every node its own CoreDNS pod.
func RollOutDNS(s *session.Session) phase.Phase { return new(DNSRollout).Begin(s) }

// Begin is RollOutDNS for a run that ends with r.VerifyPods.
func (r *DNSRollout) Begin(s *session.Session) phase.Phase {
	d := dnsStep{s, applyObjects(s, "dns", clusterdns.Objects), r}
	return phase.Phase{Name: "dns", Done: d.done, Do: s.WithAPI(d.do), After: []string{"init", kube.CoreDNS}, Explain: d.explain, Foresee: d.predict}
}

// VerifyPods also finishes the rollout, if a pod has come too late for Begin.
func (r *DNSRollout) VerifyPods(s *session.Session) phase.Phase {
	p := VerifyPods(s)
	work := p.Gate[0].Run
	p.Gate[0].Run = func(ctx context.Context) error {
		if err := work(ctx); err != nil || !r.unfinished {
			return err
		}
		return phase.Nudge(ctx, s.WithAPI(dnsStep{session: s}.advanceRollout))
	}
	return p
}

// DNSBeforeDrains keeps drains from evicting the only DNS pods that a cluster has.
func DNSBeforeDrains(s *session.Session) phase.Phase {
	p := RollOutDNS(s)
	p.Name, p.After = "local-dns", nil
	return p
}

// MovingLookups moves lookups to the new CoreDNS pods while rolledOut waits for them.
func MovingLookups(s *session.Session, rolledOut phase.Check) phase.Check {
	return phase.Check{Name: rolledOut.Name, Every: podsPoll, Run: func(ctx context.Context) error {
		pending := rolledOut.Run(ctx)
		return cmp.Or(pending, phase.Nudge(ctx, s.WithAPI(dnsStep{session: s}.moveLookups)))
	}}
}

func (d dnsStep) done(ctx context.Context) (bool, error) {
	if done, err := d.objects.Done(ctx); !done || err != nil {
		return false, err
	}
	due, err := session.FromAPI(d.session, d.scaleDownDue)(ctx)
	return !due, err
}

func (d dnsStep) scaleDownDue(ctx context.Context, client *kube.Client) (bool, error) {
	if waiting, err := userNetworkMissing(ctx, d.session, client); waiting || err != nil {
		return false, err
	}
	return clusterdns.Redundant(ctx, client)
}

func (d dnsStep) do(ctx context.Context, client *kube.Client) error {
	if err := d.objects.Do(ctx); err != nil {
		return err
	}
	if waiting, err := userNetworkMissing(ctx, d.session, client); waiting || err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, dnsRolloutTimeout)
	defer cancel()
	err := awaitPods(limited, d.session, "CoreDNS on every node", d.session.WithAPI(d.advanceRollout))
	if err != nil && ctx.Err() == nil {
		// A later phase may fix the node, such as an upgrade that sets resolvConf. verify-pods has
		// the final say.
		d.rollout.unfinished = true
		phase.Tell(ctx, "continuing with the running DNS pods: "+err.Error())
		return nil
	}
	return err
}

// advanceRollout takes one step of the rollout. It fails until the rollout is complete.
func (d dnsStep) advanceRollout(ctx context.Context, client *kube.Client) error {
	pending := client.DaemonsReady(ctx, clusterdns.DaemonSet, inventory.HostNames(d.session.Remaining(d.session.Cluster.Nodes())))
	if pending == nil {
		pending = clusterdns.ScaleDown(ctx, client)
	}
	return cmp.Or(pending, d.moveLookups(ctx, client))
}

// moveLookups fails while lookups still go to pods that are leaving.
func (d dnsStep) moveLookups(ctx context.Context, client *kube.Client) error {
	leaving, err := clusterdns.Leaving(ctx, client)
	if len(leaving) == 0 {
		return err
	}
	return d.session.Each(ctx, d.session.Cluster.Nodes(), func(ctx context.Context, _ inventory.Host, h host.Host) error {
		return expireFlows(ctx, h, leaving)
	})
}

func expireFlows(ctx context.Context, h host.Host, podIPs []string) error {
	found, err := h.Run(ctx, host.Command{Argv: clusterdns.ExpireFlowsCommand(podIPs...)})
	if err != nil {
		return fmt.Errorf("expiring DNS flows: %w", err)
	}
	if strings.TrimSpace(string(found)) != "0" {
		return errors.New("lookups still go to the old pods")
	}
	return nil
}

func (d dnsStep) explain(ctx context.Context) ([]phase.Change, error) {
	changes, err := d.objects.Explain(ctx)
	if err != nil {
		return nil, err
	}
	due, err := session.FromAPI(d.session, d.scaleDownDue)(ctx)
	if due {
		changes = append(changes, scaleDownDNS)
	}
	return changes, err
}

func (dnsStep) predict(context.Context, []string) (phase.State, []phase.Change, error) {
	return phase.ToChange, explainObjects([]string{
		"DaemonSet kube-system/" + clusterdns.DaemonSet,
		"Service kube-system/" + clusterdns.Service,
	}), nil
}
