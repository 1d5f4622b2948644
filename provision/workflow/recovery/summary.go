package recovery

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/etcddata"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

// summary describes the observed state, the chosen way and the expected data loss.
func (rc *recovery) summary() string {
	var b strings.Builder
	for _, m := range rc.facts.masters {
		fmt.Fprintf(&b, "%-9s%s\n", m.name, m)
	}
	if rc.facts.backup != "" {
		fmt.Fprintf(&b, "backup   %s: revision %d, of %s", rc.facts.backup, rc.best.Snapshot.Revision, rc.best.Time.UTC().Format(time.DateTime+"Z"))
		if rc.backups.verified == nil {
			b.WriteString("; not verified, because this way does not use it")
		}
		b.WriteString("\n")
	} else {
		fmt.Fprintf(&b, "backup   none intact in %s or on the masters\n", rc.Backup.Directory)
	}
	if origin := rc.best.Origin(); origin != "" {
		fmt.Fprintf(&b, "moment   %s\n", origin)
	}
	if rc.way == WayBackup {
		b.WriteString(rc.backups.choice())
	}
	fmt.Fprintf(&b, "way      %s: %s", cmp.Or(string(rc.way), "none"), rc.why)
	switch rc.way {
	case WaySurvivor:
		b.WriteString("\nlost     " + state.SurvivorLoss)
		if len(rc.unresponsive()) > 0 {
			b.WriteString("\n         A restarted etcd does not answer. Recovery uses its whole log, so unacknowledged writes may be applied too")
		}
	case WayBackup:
		fmt.Fprintf(&b, "\nlost     %s", etcddata.LossOf(rc.best, rc.verdict, time.Now()))
	}
	if rc.way == WaySurvivor || rc.way == WayBackup {
		b.WriteString(rc.cost())
	}
	for _, w := range rc.backupWarnings() {
		b.WriteString("\nwarning  " + w)
	}
	if away := inventory.HostNames(rc.unreachableHosts()); len(away) > 0 && rc.excludesUnreachable() {
		fmt.Fprintf(&b, "\nwarning  %s cannot be reached. If they are only off, power them on instead: then no data is lost.", strings.Join(away, ", "))
		b.WriteString("\n         They must not serve after the cluster is rebuilt: the balancers will exclude them, and they cannot rejoin with their data")
		b.WriteString("\n         A lost master keeps all keys. Erase its disk, or rotate the CAs and the keys")
		if rc.fullInventory.Spec.LoadBalancer.Mode == inventory.BalancerExternal {
			b.WriteString("\n         Configure your external balancer to send clients only to the remaining masters")
		}
		if absent := inventory.HostNames(inventory.NotIn(rc.Cluster, rc.fullInventory.Workers())); len(absent) > 0 && rc.Cluster.BalancesLocally() {
			b.WriteString("\n         The balancers of " + strings.Join(absent, ", ") + " cannot be reached, and keep those masters until the next ha-install apply INVENTORY")
		}
	}
	if rc.excludesUnreachable() {
		for _, w := range etcddata.LoweredQuotaWarnings(rc.fullInventory, rc.verdict) {
			b.WriteString("\nwarning  " + w)
		}
	}
	if names := rc.unconfirmedLost(); len(names) > 0 {
		fmt.Fprintf(&b, "\nneeds    --lost %s: confirms that they are off and will stay off", strings.Join(inventory.HostNames(rc.unreachableHosts()), ","))
	}
	return b.String()
}

// cost says how much crosses the operator's link, and how long the API stays down.
func (rc *recovery) cost() string {
	current := snapshot.Size(rc.verdict) // 0 if no member answers
	for _, d := range rc.offline {
		current = max(current, d.size)
	}
	size, link, transfer := current, "no data crosses it before the API is back", ""
	if rc.way == WayBackup {
		size = rc.best.Snapshot.Bytes
	}
	if rc.way == WayBackup && !rc.backups.onAMaster(rc.best) {
		link, transfer = "this machine sends up to "+units.Bytes(size)+" to one master, compressed", ", after that upload"
	} else if len(slices.DeleteFunc(rc.Cluster.ControlPlanes(), func(ih inventory.Host) bool { return !rc.participates(ih) })) > 1 {
		transfer = ", once the masters have passed the snapshot on"
	}
	unable := slices.DeleteFunc(rc.facts.survivors(), func(name string) bool { return !slices.Contains(rc.backups.withoutPerl, name) })
	switch {
	case rc.way == WaySurvivor && len(unable) > 0:
		link, transfer = unable[0]+" has no perl, so its snapshot crosses it twice before the API is back, compressed", ", besides those transfers"
	case rc.Backup.LeaveOnMasters:
	case current > 0:
		link += "; afterwards this machine fetches up to " + units.Bytes(current) + ", compressed"
	case rc.way == WaySurvivor:
		link += "; afterwards this machine fetches the survivor's snapshot, compressed"
	}
	if size == 0 {
		return "\nlink     " + link + "\noutage   unknown until the survivor's data has been read"
	}
	return "\nlink     " + link + "\noutage   the API is back in " + etcddata.Outage(size, true) + transfer
}

// summaryData is the machine-readable summary.
func (rc *recovery) summaryData() phase.Data {
	type master struct {
		Name     string `json:"name"`
		Seen     string `json:"seen"`
		Revision int64  `json:"revision,omitempty"`
	}
	var masters []master
	for _, m := range rc.facts.masters {
		masters = append(masters, master{m.name, m.String(), m.revision})
	}
	return phase.Data{"recover": map[string]any{
		"way": cmp.Or(rc.way, "none"), "why": rc.why, "masters": masters,
		"backup": rc.facts.backup, "away": inventory.HostNames(rc.unreachableHosts()),
	}}
}

// announce reports the summary as a phase with the given name.
func (rc *recovery) announce(ctx context.Context, run *phase.Runner, name string) error {
	return run.Run(ctx, []phase.Stage{phase.One(phase.Announce(name, rc.summary(), rc.summaryData()))})
}
