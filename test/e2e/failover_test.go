//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/ha-install/ha-install/provision/workflow/drill/probe"
)

// probes are a writer with new connections and one with a long-lived client.
type probes []pacedProbe

type pacedProbe struct {
	*probe.Probe
	rate int
}

// leftOut fails for a probe that a busy machine has kept from sending more than a tenth of its requests.
func leftOut(r probe.Report, rate int) error {
	if due := int(r.Duration.Seconds()*float64(rate)) - rate*int(patientTimeout.Seconds()); 10*r.Attempts < 9*due { // it ends with a wait for the last answer
		return fmt.Errorf("this run proves nothing: the probe sent only %d of %d requests", r.Attempts, due)
	}
	return nil
}

func TestAProbeThatLeavesRequestsOutProvesNothing(t *testing.T) {
	for sent, proves := range map[int]bool{1000: true, 900: true, 899: false, 0: false} {
		if err := leftOut(probe.Report{Duration: 100*time.Second + patientTimeout, Attempts: sent}, 10); (err == nil) != proves {
			t.Errorf("%d of 1000 requests: %v", sent, err)
		}
	}
}

func startProbes(t *testing.T, kubeconfig string, change ...func(*probe.Config)) probes {
	t.Helper()
	endpoint, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		t.Fatal(err)
	}
	endpoint.Wrap(inBulk)
	var ps probes
	for _, kind := range []probe.Kind{probe.NewConnection, probe.LongLived} {
		config := probe.Config{REST: endpoint, Rate: fullRate, Kind: kind}
		for _, f := range change {
			f(&config)
		}
		p, err := probe.Start(context.Background(), config)
		if err != nil {
			t.Fatal(err)
		}
		ps = append(ps, pacedProbe{p, config.Rate})
	}
	ps.await(t, 20, 30*time.Second)
	return ps
}

// await waits until each probe has made that many more writes.
func (ps probes) await(t *testing.T, writes int, limit time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	for _, p := range ps {
		if err := p.AwaitWrites(ctx, writes); err != nil {
			t.Error(err)
		}
	}
}

// stop verifies and deletes the probes' writes, and checks the longest gap.
func (ps probes) stop(t *testing.T, what string) []probe.Report {
	t.Helper()
	reports := ps.readBack(t, what)
	for _, report := range reports {
		if report.LongestGap > gapLimit() {
			t.Errorf("%s: no write succeeded for %s, want %s at most", what, report.LongestGap, gapLimit())
		}
	}
	return reports
}

// readBack is stop for an intended outage: any gap is allowed, but no acknowledged write may
// be lost. Long parts leave tens of thousands of objects, which the API takes minutes to delete.
func (ps probes) readBack(t *testing.T, what string) []probe.Report {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	reports, errs := make([]probe.Report, len(ps)), make([]error, len(ps))
	var both sync.WaitGroup
	for i, p := range ps {
		both.Go(func() { reports[i], errs[i] = p.Stop(ctx) })
	}
	both.Wait()
	for i, report := range reports {
		t.Logf("%s: %s", what, report)
		if err := errors.Join(errs[i], leftOut(report, ps[i].rate)); err != nil {
			t.Errorf("%s: %v", what, err)
		}
		if len(report.Lost)+len(report.Backwards) > 0 || !report.Verified {
			t.Errorf("%s: acknowledged writes lost: %v, out of order: %v, read back: %v", what, report.Lost, report.Backwards, report.Verified)
		}
	}
	return reports
}

// awaitAPIServer returns how long a master's API server took to be ready. A loop of status would read
// the logs of a booting master again and again, on the cores that serve the probes.
func awaitAPIServer(t *testing.T, kubeconfig, host string, limit time.Duration) time.Duration {
	t.Helper()
	config, err := clientcmd.BuildConfigFromFlags("https://"+net.JoinHostPort(addressOf(t, host), "6443"), kubeconfig)
	if err != nil {
		t.Fatal(err)
	}
	config.Timeout = patientTimeout
	client := kubernetes.NewForConfigOrDie(config).RESTClient()
	for began := time.Now(); ; time.Sleep(time.Second) {
		err := client.Get().AbsPath("/readyz").Do(t.Context()).Error()
		if err == nil {
			return time.Since(began)
		}
		if time.Since(began) > limit {
			t.Fatalf("the API server of %s is not ready after %s: %v", host, limit, err)
		}
	}
}

// powerOffMasters power-cycles a worker and each master in turn, while both probes write and
// pods resolve names. The short suite takes only etcd's leader, the worst case.
func powerOffMasters(t *testing.T) {
	path := writeInventory(t, nil, nil)
	awaitFaultless(t, path, 3*time.Minute)
	kubeconfig := kubeconfigOf(t, path)
	ids := memberIDs(t, masters)
	names := startLookups(t)
	victims := masters
	if *long {
		t.Run("w-1", func(t *testing.T) {
			defer names.watch(t, "power off w-1", "w-1")()
			power(t, "w-1", false)
			names.await(t, 5, "w-1")
			power(t, "w-1", true)
			awaitFaultless(t, path, 4*time.Minute)
		})
	} else {
		s, _ := statusOf(t, path)
		victims = []string{s.Quorum.Leader}
	}
	for _, host := range victims {
		t.Run(host, func(t *testing.T) {
			defer names.watch(t, "power off "+host, host)()
			s, _ := statusOf(t, path)
			what := "power off " + host
			if s.Quorum.Leader == host {
				what += ", etcd's leader"
			}
			ps := startProbes(t, kubeconfig, func(c *probe.Config) { c.Rate = plannedRate() }) // they write on through its boot
			power(t, host, false)
			ps.await(t, 100, time.Minute)
			power(t, host, true)
			back := awaitAPIServer(t, kubeconfig, host, 4*time.Minute)
			const podsStart = 10 * time.Second // status would compete with them for the cores that serve the probes
			time.Sleep(podsStart)
			back += podsStart
			back += awaitFaultless(t, path, 4*time.Minute-back)
			ps.stop(t, what)
			t.Logf("%s: 3 of 3 again %s after its boot", what, back.Round(time.Second))
		})
		if t.Failed() {
			t.FailNow()
		}
	}
	if now := memberIDs(t, masters); now != ids {
		t.Errorf("members before:\n%s\nafter:\n%s", ids, now)
	}
}

// powerOffAllMasters (fault 34) power-cycles all masters at once under write load. They must
// regain quorum unattended, with the same IDs and all acknowledged writes. The lab's machine
// keeps unflushed writes, so this does not test fsync.
func powerOffAllMasters(t *testing.T) {
	path := writeInventory(t, nil, nil)
	awaitFaultless(t, path, 3*time.Minute)
	before, _ := statusOf(t, path)
	ids := memberIDs(t, masters)
	ps := startProbes(t, kubeconfigOf(t, path))
	t.Cleanup(func() { heal(t) })
	together(t, masters, func(ctx context.Context, host string) error {
		_, err := inject.Unplug(ctx, host)
		return err
	})
	off := time.Now()
	together(t, masters, theLab.PowerOn)
	booted := time.Now()
	ps.await(t, 40, 4*time.Minute)
	t.Logf("all masters were off, and took logins again after %s; clients wrote again %s later", booted.Sub(off).Round(100*time.Millisecond), time.Since(booted).Round(100*time.Millisecond))
	awaitFaultless(t, path, 4*time.Minute)
	ps.readBack(t, "all masters off at once")
	if now := memberIDs(t, masters); now != ids {
		t.Errorf("members before:\n%s\nafter:\n%s", ids, now)
	}
	if after, _ := statusOf(t, path); after.Quorum.ClusterID != before.Quorum.ClusterID {
		t.Errorf("it was cluster %s, and is %s", before.Quorum.ClusterID, after.Quorum.ClusterID)
	}
	if r := ha(t, "apply", "-o", "json", path); r.code != 0 || r.changed(t) != 0 {
		t.Errorf("apply afterwards: exit %d\n%s", r.code, r.tail())
	}
}

// together does something to all of the hosts at the same time.
func together(t *testing.T, hosts []string, do func(ctx context.Context, host string) error) {
	t.Helper()
	var all errgroup.Group // one failure does not cancel the others
	for _, host := range hosts {
		all.Go(func() error { return do(t.Context(), host) })
	}
	if err := all.Wait(); err != nil {
		t.Fatal(err)
	}
}

// powerOffBalancer pulls the plug of the balancer that holds the VIP.
func powerOffBalancer(t *testing.T) {
	path := writeInventory(t, nil, nil)
	awaitFaultless(t, path, 3*time.Minute)
	holder := vipHolder(t, path)
	ps := startProbes(t, kubeconfigOf(t, path))
	power(t, holder, false)
	ps.await(t, 100, time.Minute)
	if now := vipHolder(t, path); now == holder || now == "" {
		t.Errorf("the VIP is held by %q after %s was powered off", now, holder)
	}
	power(t, holder, true)
	awaitFaultless(t, path, time.Minute)
	ps.await(t, 40, time.Minute)
	ps.stop(t, "power off "+holder+", which held the VIP")
}

func vipHolder(t *testing.T, path string) string {
	t.Helper()
	s, _ := statusOf(t, path)
	return vipHolderIn(s)
}

func vipHolderIn(s status) string {
	for _, h := range s.Hosts {
		if h.HoldsVIP {
			return h.Name
		}
	}
	return ""
}

// heal undoes any faults that a failed test left.
func heal(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	if err := inject.Heal(ctx); err != nil {
		t.Error(err)
	}
}
