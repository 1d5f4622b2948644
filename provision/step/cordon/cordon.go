// Package cordon empties a Node, lets it take pods again, and waits for the workloads that it
// evicted. Each workflow lifts only its own cordons.
package cordon

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// DefaultDrainTimeout is the default time limit for draining a Node.
const DefaultDrainTimeout = 5 * time.Minute

// Drainer drains the Nodes of one run. A Node's turn is Drain, the workflow's own change, Uncordon
// and AwaitWorkloads. The wait comes last, because a pod with a local volume, or on the only worker,
// can return only to its own Node.
type Drainer struct {
	Session   *session.Session
	Owner     string // the verb; it marks the cordons
	Options   kube.DrainOptions
	Workloads Patience

	earlier    sync.Once // the first drain waits for what earlier runs evicted
	earlierErr error
}

// Drain cordons a Node and evicts its pods. If that fails, the Node takes pods again. The caller
// sets Done.
func (d *Drainer) Drain(name string) phase.Phase {
	return phase.Phase{
		Name: "drain", Host: name,
		Do: func(ctx context.Context) error {
			if d.earlier.Do(func() { d.earlierErr = d.awaitEarlierRuns(ctx) }); d.earlierErr != nil {
				return d.earlierErr
			}
			client, err := d.Session.AnyAPI(ctx)
			if err != nil {
				return err
			}
			note, err := d.note(ctx, client, name)
			if err != nil {
				return err
			}
			if err := client.CordonNoting(ctx, name, d.Owner, note); err != nil {
				return err
			}
			if err := d.awaitJobs(ctx, name); err != nil {
				return err
			}
			o := d.Options
			o.Say = phase.Sayer(ctx)
			return client.Drain(ctx, name, o)
		},
		// Uncordon after a failed drain: the node's software is unchanged.
		Undo: func(ctx context.Context) error { return d.Release(ctx, name) },
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeObject, Name: "Node " + name,
			Text: "takes no new pods; its pods are asked to leave, as their disruption budgets allow; what they keep in emptyDir volumes goes with them",
		}),
	}
}

// Release lifts the cordon of a Node whose turn is given up.
func (d *Drainer) Release(ctx context.Context, name string) error {
	client, err := d.Session.AnyAPI(ctx)
	if err != nil {
		return err
	}
	changed, err := client.Uncordon(ctx, name, d.Owner)
	if changed {
		phase.Tell(ctx, name+" is uncordoned, and takes pods again")
	}
	return err
}

// Together makes a parallel stage of drains all or none: if one fails, each Node takes pods again.
func (d *Drainer) Together(drains phase.Stage) phase.Stage {
	if len(drains.Phases) == 1 {
		return drains
	}
	b := &batch{Drainer: d}
	return phase.InParallel(drains.Phases, b.member)
}

// batch is the state of drains that run together.
type batch struct {
	*Drainer
	mu      sync.Mutex
	failed  string   // a Node that was not drained
	drained []string // before that
}

// member makes a drain's failure undo those that have ended, and fail those that have not.
func (b *batch) member(p phase.Phase) phase.Phase {
	needs, drain := p.Needs, p.Do
	p.Needs = nil // Undo must follow their failure, too
	p.Do = func(ctx context.Context) error {
		for _, c := range needs {
			if err := c.Run(ctx); err != nil {
				return fmt.Errorf("%s: %w", c.Name, err)
			}
		}
		if err := drain(ctx); err != nil {
			return err
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.failed != "" {
			return fmt.Errorf("stopped, because %s of the same batch was not drained", b.failed)
		}
		b.drained = append(b.drained, p.Host)
		return nil
	}
	p.Undo = func(ctx context.Context) error {
		b.mu.Lock()
		release := append(b.drained, p.Host)
		b.failed, b.drained = cmp.Or(b.failed, p.Host), nil
		b.mu.Unlock()
		var errs []error
		for _, name := range release {
			errs = append(errs, b.Release(ctx, name))
		}
		return phase.Join(errs...)
	}
	return p
}

// Uncordon lifts the drainer's cordon, once the Node is ready.
func (d *Drainer) Uncordon(ih inventory.Host) phase.Phase { return Uncordon(d.Session, ih, d.Owner) }

// Uncordon lifts the cordon of owner, once the Node is ready.
func Uncordon(s *session.Session, ih inventory.Host, owner string) phase.Phase {
	return phase.Phase{
		Name: "uncordon", Host: ih.Name,
		Done: session.FromAPI(s, func(ctx context.Context, client *kube.Client) (bool, error) {
			by, _, err := client.Cordoned(ctx, ih.Name)
			return by != owner, err
		}),
		Needs: []phase.Check{gate.NodeReady(s, ih)},
		Do: s.WithAPI(func(ctx context.Context, client *kube.Client) error {
			_, err := client.Uncordon(ctx, ih.Name, owner)
			return err
		}),
		Gate:        []phase.Check{gate.NodeReady(s, ih)},
		GateTimeout: timing.RestartTimeout,
		After:       []string{"drain"},
		Explain:     phase.Explains(explainUncordon(ih)...),
		Foresee:     phase.Foresees(phase.ToChange, explainUncordon(ih)...),
	}
}

func explainUncordon(ih inventory.Host) []phase.Change {
	return []phase.Change{{Kind: phase.ChangeObject, Name: "Node " + ih.Name, Text: "takes pods again, when it is ready"}}
}
