package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/software/upstream"
	"github.com/ha-install/ha-install/test/lab"
	"github.com/ha-install/ha-install/test/lab/volume"
)

// podPatience covers Kubernetes' own defaults, which take six minutes.
const podPatience = 10 * time.Minute

// workerLoss is what follows when a worker loses its power. statefulSet counts from the start of `remove --dead`.
type workerLoss struct{ service, deployment, statefulSet time.Duration }

func (r *outageRun) timeWorkers(ctx context.Context) (err error) {
	if r.worker, err = r.loseWorker(ctx, ""); err != nil {
		return err
	}
	r.fastWorker, err = r.loseWorker(ctx, inventory.FailoverFast)
	return err
}

// loseWorker powers the spare worker off, and leaves it so. It does not use the drill, which the last release lacks.
func (r *outageRun) loseWorker(ctx context.Context, speed inventory.Failover) (l workerLoss, _ error) {
	o, err := r.installOn(ctx, speed, spareWorker)
	if err != nil {
		return l, err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	pods, err := r.startOnSpare(ctx)
	if err != nil {
		return l, err
	}
	died := time.Now()
	if err := r.lab.PowerOff(ctx, spareWorker); err != nil {
		return l, err
	}
	if err := pods.awaitService(ctx, false); err != nil {
		return l, err
	}
	l.service = time.Since(died)
	if err := pods.await(ctx, pods.web, false); err != nil {
		return l, err
	}
	l.deployment = time.Since(died)
	phase.Pause(ctx, deadFor-time.Since(died))
	began := time.Now()
	both, ctx := errgroup.WithContext(ctx)
	both.Go(func() error {
		_, err := r.verb(ctx, 0, o, "remove", "--dead", "--confirm", spareWorker, "INVENTORY", spareWorker)
		return err
	})
	both.Go(func() error {
		err := pods.await(ctx, pods.database, false)
		l.statefulSet = time.Since(began)
		return err
	})
	err = both.Wait()
	return l, err
}

// tenant is a Deployment behind a Service, and a StatefulSet with an attached volume.
type tenant struct {
	client        *kube.Client
	web, database kube.Workload
}

func (r *outageRun) startOnSpare(ctx context.Context) (t tenant, _ error) {
	kubeconfig, err := r.lab.Exec(ctx, r.result.masters[0], "cat", "/etc/kubernetes/admin.conf")
	if err != nil {
		return t, err
	}
	master, err := r.lab.Host(r.result.masters[0])
	if err != nil {
		return t, err
	}
	if t.client, err = kube.NewClient(&net.Dialer{}, net.JoinHostPort(master.Address, "6443"), kubeconfig, nil); err != nil {
		return t, err
	}
	t.web = kube.Workload{Namespace: metav1.NamespaceDefault, Name: "web", Image: upstream.ProbeImage, Prefers: spareWorker}
	t.database = kube.Workload{Namespace: metav1.NamespaceDefault, Name: "database", Image: upstream.ProbeImage, Prefers: spareWorker}
	if err := volume.StartDriver(ctx, r.lab, otherWorker, spareWorker); err != nil {
		return t, err
	}
	go volume.Attach(ctx, t.client)
	if err := errors.Join(t.client.Deploy(ctx, t.web), t.client.Expose(ctx, t.web), volume.Deploy(ctx, t.client, t.database)); err != nil {
		return t, err
	}
	return t, errors.Join(t.await(ctx, t.database, true), t.awaitService(ctx, true))
}

// await waits for a ready pod on the spare worker, or for one elsewhere.
func (t tenant) await(ctx context.Context, w kube.Workload, onSpare bool) error {
	return lab.Await(ctx, "a pod of "+w.Name, podPatience, func(ctx context.Context) error {
		nodes, err := t.client.ReadyOn(ctx, w)
		if err == nil && !slices.ContainsFunc(nodes, func(node string) bool { return (node == spareWorker) == onSpare }) {
			return fmt.Errorf("it is ready on %q", nodes)
		}
		return err
	})
}

func (t tenant) awaitService(ctx context.Context, sendsToSpare bool) error {
	return lab.Await(ctx, "the Service", podPatience, func(ctx context.Context) error {
		is, err := t.client.SendsTo(ctx, t.web, spareWorker)
		if err == nil && is != sendsToSpare {
			return fmt.Errorf("%s gets requests: %t", spareWorker, is)
		}
		return err
	})
}
