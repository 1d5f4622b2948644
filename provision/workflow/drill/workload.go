package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/oneshot"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/templates/timing"
)

// Names of the workloads in the drill's namespace.
const (
	servesPod   = "serves"   // receives requests throughout
	replacedPod = "replaced" // its pod is deleted
	newPod      = "new"      // created after the failure
)

const (
	podBudget          = 2 * time.Minute
	podRequestInterval = 100 * time.Millisecond
	podConnectTimeout  = time.Second     // for a connection, or a lookup
	podResponseTimeout = 5 * time.Second // for the answer of a pod that was reached
	podPoll            = 250 * time.Millisecond
)

// workload measures the effect of one scenario on pods.
type workload struct {
	d            *drillRun
	hit          victims
	image        string
	old          kube.ReadyPod // the Deployment pod to delete
	statefulDown bool          // the StatefulSet's pod on a failed worker was seen not to be ready

	stopRequests context.CancelFunc
	requests     sync.WaitGroup
	mu           sync.Mutex
	seen         Workload
}

func (w *workload) of(name string) kube.Workload {
	pods := kube.Workload{Namespace: w.d.namespace, Name: name, Image: w.image, Not: w.hit[0].Name}
	if len(w.hit) > 1 {
		pods.On = inventory.HostNames(w.hit.spared(w.d.Cluster.Nodes()))
	}
	return pods
}

// startWorkload starts the test pods on nodes other than the victim and begins sending
// requests. It returns nil if there is no probe image.
func (d *drillRun) startWorkload(ctx context.Context, hit victims) (*workload, error) {
	if d.image == "" {
		return nil, nil
	}
	w := &workload{d: d, hit: hit, image: d.image}
	starting, cancel := context.WithTimeout(ctx, podBudget)
	defer cancel()
	client, err := d.AnyAPI(starting)
	if err != nil {
		return nil, err
	}
	for _, name := range []string{servesPod, replacedPod} {
		if err := client.Deploy(starting, w.of(name)); err != nil {
			return nil, err
		}
	}
	serves, err := client.AwaitPod(starting, w.of(servesPod))
	if err == nil {
		w.old, err = client.AwaitPod(starting, w.of(replacedPod))
	}
	if err != nil {
		return nil, err
	}
	from, err := d.requestSource(hit, serves)
	if err != nil {
		return nil, err
	}
	asking, stop := context.WithCancel(ctx)
	w.stopRequests = stop
	w.requests.Go(func() { w.sendRequests(asking, from, "http://"+serves.Address+"/") })
	return w, nil
}

// requestSource picks a node other than the victim to send requests from. It avoids the pod's own
// node if it can, so that requests cross the pod network.
func (d *drillRun) requestSource(hit victims, pod kube.ReadyPod) (kube.Dialer, error) {
	var own kube.Dialer
	for _, ih := range d.Cluster.Nodes() {
		h, err := d.Host(ih.Name)
		switch {
		case err != nil || hit.has(ih.Name):
		case ih.Name == pod.Node:
			own = h
		default:
			return h, nil
		}
	}
	if own == nil {
		return nil, errors.New("no node is left to send requests to the pod")
	}
	return own, nil
}

// sendRequests sends one request after the other, each with a new connection.
func (w *workload) sendRequests(ctx context.Context, from kube.Dialer, url string) {
	connect := func(ctx context.Context, _, address string) (net.Conn, error) { return connectPod(ctx, from, address) }
	transport := oneshot.Transport{Dial: connect}
	tick := time.NewTicker(podRequestInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		began := time.Now()
		err := requestOnce(context.WithoutCancel(ctx), transport, url)
		w.mu.Lock()
		w.seen.Requests++
		if err != nil {
			w.seen.Failed++
			w.seen.LastFailure = err.Error()
		} else if took := timing.LinkOf(ctx).Discount(time.Since(began), 2); took > podConnectTimeout {
			w.seen.Late++
			w.seen.Slowest = max(w.seen.Slowest, units.Seconds(took))
		}
		w.mu.Unlock()
	}
}

// connectPod gives the pod network podConnectTimeout to connect; the kernel accepts without the
// pod's process. A slow SSH tunnel must not count, so the clock pauses halfway for a round
// trip to the sending host's kubelet.
func connectPod(ctx context.Context, from kube.Dialer, address string) (net.Conn, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		if phase.Pause(ctx, podConnectTimeout/2) {
			_ = kube.KubeletHealthz(ctx, from) // any reply shows that the tunnel works
			phase.Pause(ctx, podConnectTimeout/2)
			cancel(fmt.Errorf("no connection within %s", podConnectTimeout))
		}
	}()
	conn, err := from.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	return conn, nil
}

func requestOnce(ctx context.Context, transport http.RoundTripper, url string) (err error) {
	limit := timing.LinkOf(ctx).Allow(podResponseTimeout, timing.HandshakeTrips)
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("no answer within %s", podResponseTimeout))
	defer cancel()
	defer func() {
		if err != nil {
			err = cmp.Or(context.Cause(ctx), err)
		}
	}()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s", resp.Status)
	}
	return nil
}

// measureScheduling creates a pod and deletes a Deployment's pod, as soon as an API server accepts
// the requests. It records when each new pod is ready, or gives up when ctx ends.
func (w *workload) measureScheduling(ctx context.Context, failed time.Time) {
	var both sync.WaitGroup
	both.Go(func() {
		made := w.retryOnAnyAPI(ctx, func(ctx context.Context, c *kube.Client) error { return c.StartPod(ctx, w.of(newPod)) })
		if made && w.retryOnAnyAPI(ctx, w.runs(newPod, "")) {
			w.note(&w.seen.Scheduled, failed)
		}
	})
	both.Go(func() {
		gone := w.retryOnAnyAPI(ctx, func(ctx context.Context, c *kube.Client) error {
			return c.RemovePod(ctx, w.of(replacedPod), w.old.Name)
		})
		if gone && w.retryOnAnyAPI(ctx, w.runs(replacedPod, w.old.Name)) {
			w.note(&w.seen.Replaced, failed)
		}
	})
	both.Wait()
}

func (w *workload) runs(name, not string) func(context.Context, *kube.Client) error {
	return func(ctx context.Context, c *kube.Client) error {
		_, err := c.ReadyPod(ctx, w.of(name), not)
		return err
	}
}

func (w *workload) note(at **units.Seconds, failed time.Time) {
	took := units.Seconds(time.Since(failed))
	w.mu.Lock()
	defer w.mu.Unlock()
	*at = &took
}

// retryOnAnyAPI calls try on the remaining API servers until it succeeds. It returns false if ctx
// ends first.
func (w *workload) retryOnAnyAPI(ctx context.Context, try func(context.Context, *kube.Client) error) bool {
	for {
		for _, ih := range w.d.Cluster.ControlPlanes() {
			if w.hit.has(ih.Name) || ctx.Err() != nil {
				continue
			}
			client, err := w.d.API(ctx, ih)
			if err != nil {
				continue
			}
			once, cancel := timing.WithTimeout(ctx, 2*leaderQueryTimeout, timing.RequestTrips)
			err = try(once, client)
			cancel()
			if err == nil {
				return true
			}
		}
		if timing.Sleep(ctx, podPoll) != nil {
			return false
		}
	}
}

// end stops the requests, deletes the workloads, and returns the measurements.
func (w *workload) end(ctx context.Context) (*Workload, error) {
	w.stopRequests()
	w.requests.Wait()
	ctx, cancel := timing.WithTimeout(context.WithoutCancel(ctx), namespaceBudget, timing.SurveyTrips)
	defer cancel()
	client, err := w.d.AnyAPI(ctx)
	deployments := []string{servesPod, replacedPod}
	if err == nil && w.seen.Worker != nil {
		deployments = append(deployments, movedPod)
		err = errors.Join(client.DeleteStatefulAndService(ctx, w.onVictim(movedPod)), client.DeleteStatefulAndService(ctx, w.onVictim(statefulPod)))
	}
	if err == nil {
		err = client.DeleteWorkloads(ctx, w.d.namespace, deployments...)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	seen := w.seen
	return &seen, err
}

// probeImage returns the bundle's HTTP probe image, which every node has. If there is
// none, it tells the user and returns "".
func (d *drillRun) probeImage(ctx context.Context) string {
	image, err := inputs.ProbeImage(d.Session)
	if err == nil && d.Cluster.IsAdopted() {
		err = d.Each(ctx, d.Connected(d.Cluster.Nodes()), func(ctx context.Context, _ inventory.Host, h host.Host) error {
			listed, err := h.Query(ctx, "ctr", "-n", "k8s.io", "images", "ls")
			if err == nil && !slices.Contains(strings.Fields(string(listed)), image) {
				err = errors.New("it has no test image; apply or upgrade brings it")
			}
			return err
		})
	}
	if err != nil {
		reason, _, _ := strings.Cut(err.Error(), "\n")
		phase.Tell(ctx, "the effect on pods is not measured: "+reason)
		return ""
	}
	return image
}
