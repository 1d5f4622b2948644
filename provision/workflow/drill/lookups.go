package drill

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/oneshot"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/clusterdns"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// lookups runs continuous DNS lookups on every node but the victim. Each element stops one
// node's lookups and returns their counts.
type lookups []func(context.Context) (Lookups, error)

// errNoCounts means that there is no probe image, or that it does not look names up.
var errNoCounts = errors.New("the pod counts no lookups")

// startLookups runs lookups from a pod on each node, or from the host if there is no
// suitable image. Host lookups also stop when ctx ends.
func (d *drillRun) startLookups(ctx context.Context, hit victims) (lookups, error) {
	client, err := d.AnyAPI(ctx)
	if err != nil {
		return nil, err
	}
	servers, err := clusterdns.Find(ctx, client)
	if servers == nil {
		return nil, err
	}
	name := nameWithARecord(d.Cluster.Spec.Network)
	nodes := hit.spared(d.Cluster.Nodes())
	all := make(lookups, len(nodes))
	return all, d.Each(ctx, nodes, func(starting context.Context, ih inventory.Host, h host.Host) error {
		i := slices.Index(inventory.HostNames(nodes), ih.Name)
		w := kube.Workload{Namespace: d.namespace, Name: fmt.Sprint("lookups-", i), Image: d.image, On: []string{ih.Name}, Lookup: name}
		stop, err := lookUpFromPod(starting, client, h, w)
		if errors.Is(err, errNoCounts) {
			stop, err = lookUpFromHost(ctx, h, servers.ServiceIP, name), nil
		}
		all[i] = stop
		return err
	})
}

// nameWithARecord returns a name for the probe's image, which asks only for A records. Without IPv4 no
// Service has one, but CoreDNS reads a pod's address from its name.
func nameWithARecord(n inventory.Network) string {
	if n.Family() == inventory.IPv6 {
		return "127-0-0-1.default.pod." + n.DNSDomain + "."
	}
	return clusterdns.Name(n.DNSDomain)
}

func (l lookups) end(ctx context.Context) ([]Lookups, error) {
	counts, errs := make([]Lookups, len(l)), make([]error, len(l))
	parallel.Range(l, func(i int, stop func(context.Context) (Lookups, error)) {
		counts[i], errs[i] = stop(ctx)
	})
	return counts, errors.Join(errs...)
}

func lookUpFromPod(ctx context.Context, client *kube.Client, h host.Host, w kube.Workload) (func(context.Context) (Lookups, error), error) {
	if w.Image == "" {
		return nil, errNoCounts
	}
	ctx, cancel := context.WithTimeout(ctx, podBudget)
	defer cancel()
	if err := client.StartPod(ctx, w); err != nil {
		return nil, err
	}
	pod, err := client.AwaitPod(ctx, w)
	if err != nil {
		return nil, err
	}
	for _, path := range []string{"/cgi-bin/lookups", "/lookups"} { // older bundles use the second
		take := func(ctx context.Context) (Lookups, error) { return takeCounts(ctx, h, pod, path) }
		if _, err := take(ctx); !errors.Is(err, errNoCounts) { // counting starts now
			return take, err
		}
	}
	return nil, errNoCounts
}

// takeCounts reads and resets the counts of a pod.
func takeCounts(ctx context.Context, h host.Host, pod kube.ReadyPod, path string) (Lookups, error) {
	counts := Lookups{Node: h.Name(), From: FromPod}
	ctx, cancel := timing.WithTimeout(ctx, podResponseTimeout, timing.RequestTrips)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+pod.Address+path, nil)
	if err != nil {
		return counts, err
	}
	response, err := oneshot.Transport{Dial: h.DialContext}.RoundTrip(request)
	if err != nil {
		return counts, fmt.Errorf("reading the lookups of pod %s: %w", pod.Name, err)
	}
	defer response.Body.Close()
	if json.NewDecoder(response.Body).Decode(&counts) != nil {
		return counts, errNoCounts
	}
	return counts, nil
}

// lookUpFromHost asks the DNS Service through SSH. kube-proxy routes that as it does a pod's
// lookup.
func lookUpFromHost(ctx context.Context, h host.Host, server, name string) func(context.Context) (Lookups, error) {
	counts := Lookups{Node: h.Name(), From: FromHost}
	asking, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for phase.Pause(asking, podRequestInterval) {
			once, cancel := timing.WithTimeout(ctx, podConnectTimeout, timing.HandshakeTrips)
			began := time.Now()
			if err := clusterdns.Lookup(once, h, server, name); err != nil {
				counts.Failed++
				counts.LastFailure = err.Error()
			}
			cancel()
			counts.Total++
			counts.Slowest = max(counts.Slowest, units.Seconds(timing.LinkOf(ctx).Discount(time.Since(began), 2)))
		}
	})
	return func(context.Context) (Lookups, error) {
		stop()
		running.Wait()
		return counts, nil
	}
}
