package preflight

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/check/preflight/linkprobe"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/kubeadm"
	"github.com/ha-install/ha-install/templates/timing"
)

// electionRoundTrips is how many round trips etcd's tuning guide wants in an election timeout.
const electionRoundTrips = 10

// checkRoundTrips measures the ways between masters while one of them is new, or on request. A plan
// leaves it out, as it does the disks' probe.
func checkRoundTrips(ctx context.Context, all []checkedHost, hosts map[string]host.Reader, opt *Options) []Finding {
	masters := slices.DeleteFunc(slices.Clone(all), func(s checkedHost) bool {
		return !s.is(inventory.RoleControlPlane) || !internal(s.host).IsValid() || s.foreign()
	})
	if due := opt.ListenAlways || opt.DiskProbe != nil && slices.ContainsFunc(masters, checkedHost.isNew); !due || len(masters) < 2 {
		return nil
	}
	found := make([][]Finding, len(masters))
	parallel.Range(masters, func(i int, s checkedHost) {
		if s.facts.Tools["perl"] { // checkLinks tells of the others
			others := slices.Delete(slices.Clone(masters), i, i+1)
			found[i] = findingsFor(s.host.Name, checkRoundTrip, measureRoundTrips(ctx, s, hosts[s.host.Name], others))
		}
	})
	return slices.Concat(found...)
}

func measureRoundTrips(ctx context.Context, s checkedHost, from host.Reader, others []checkedHost) []verdict {
	var addresses []netip.Addr
	for _, other := range others {
		addresses = append(addresses, internal(other.host))
	}
	took, err := linkprobe.RoundTrips(ctx, from, portEtcdPeer, addresses)
	if err != nil {
		return warn("the round trips to the other masters were not measured: "+brief(err), "an answer from the host", "measure them with ping")
	}
	farthest, longest := "", time.Duration(-1)
	for i, other := range others {
		if d, answered := took[addresses[i]]; answered && d > longest {
			farthest, longest = other.host.Name, d
		}
	}
	if farthest == "" { // a finding of its own, unless apply opens the firewalls
		return nil
	}
	return decideRoundTrip(s.cluster, farthest, longest)
}

func decideRoundTrip(c *inventory.Cluster, farthest string, took time.Duration) []verdict {
	seen := fmt.Sprintf("%.1f ms to %s, the farthest master", took.Seconds()*1000, farthest)
	election, err := kubeadm.EtcdElectionTimeout(c)
	if err != nil || electionRoundTrips*took <= election { // validation has reported the error
		return ok("%s", seen)
	}
	const step = 50 * time.Millisecond
	heartbeat := (took + step - 1).Truncate(step)
	fix := fmt.Sprintf(`add {name: heartbeat-interval, value: "%d"} and {name: election-timeout, value: "%d"} to spec.kubeadm.clusterConfiguration.etcd.local.extraArgs`,
		heartbeat.Milliseconds(), (electionRoundTrips * heartbeat).Milliseconds())
	if c.Spec.Failover == inventory.FailoverFast {
		if fix = "remove spec.failover, and " + fix; electionRoundTrips*took <= kubeadm.EtcdDefaultElection && election == timing.FastElection {
			fix = "remove spec.failover"
		}
	}
	return warn(seen, fmt.Sprintf("at most %s, a tenth of etcd's election timeout", election/electionRoundTrips), fix)
}
