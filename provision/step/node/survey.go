package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
)

// FindStartingPoint reads all hosts and decides where to begin.
func (k *Kit) FindStartingPoint(ctx context.Context) error {
	if err := k.Survey(ctx); err != nil {
		return err
	}
	if err := requireSameVersion(k.Cluster, k.Facts, k.Admission().Found); err != nil {
		return err
	}
	if err := k.chooseDefaults(ctx); err != nil {
		return err
	}
	return checkInitSettingsUnchanged(ctx, k)
}

// Survey reads every host and stores the facts and the starting point in the kit.
func (k *Kit) Survey(ctx context.Context) error { return k.survey(ctx, false) }

// SurveyForPreview is Survey for a verb whose plan may be read before the cluster is adopted.
func (k *Kit) SurveyForPreview(ctx context.Context) error { return k.survey(ctx, true) }

func (k *Kit) survey(ctx context.Context, preview bool) (err error) {
	ctx = phase.Reusing(ctx)
	if k.Facts, err = gatherHostFacts(ctx, k.Session); err != nil {
		return err
	}
	if err := k.checkAdoption(preview); err != nil {
		return err
	}
	if k.StartingPoint, err = decideStartingPoint(k.Cluster, k.Facts); err != nil {
		return err
	}
	return findLeftBehind(ctx, k.Session, k.Facts)
}

func gatherHostFacts(ctx context.Context, s *session.Session) (map[string]HostFacts, error) {
	facts, err := session.GatherOrLeaveOut(ctx, s, s.Cluster.Spec.Hosts, func(ctx context.Context, ih inventory.Host, h host.Host) (HostFacts, error) {
		f, err := ReadHostFacts(ctx, h)
		if f.foreignVRRP && !s.Cluster.Balances(ih) { // for example an ingress's keepalived: leave it alone
			f.Balances = false
		}
		if err == nil && !f.Balances && f.Marker.CASHA256 != "" && s.Cluster.Balances(ih) && s.Cluster.Former() != nil {
			// One that has lost its file may still advertise the former VIP, and must be silenced like the others.
			f.Balances, err = system.UnitActive(ctx, h, "keepalived")
		}
		if err == nil && f.Balances && !s.Cluster.Balances(ih) && s.Cluster.Spec.LoadBalancer.VIP != "" {
			f.HoldsVIP, err = HoldsVIP(ctx, s.Cluster, h)
		}
		return f, err
	})
	if all := KeepalivedHosts(s.Cluster, facts); err == nil && len(WithStaleRouterID(s.Cluster, facts, all)) > 0 {
		asked, err := session.Gather(ctx, s, all, func(ctx context.Context, ih inventory.Host, h host.Host) (f HostFacts, err error) {
			f = facts[ih.Name]
			f.HoldsVIP, err = HoldsVIP(ctx, s.Cluster, h)
			return f, err
		})
		maps.Copy(facts, asked)
		return facts, err
	}
	return facts, err
}

// decideStartingPoint rejects an inventory that contradicts its hosts, and finds the master
// that has the cluster or will bootstrap it.
func decideStartingPoint(c *inventory.Cluster, facts map[string]HostFacts) (StartingPoint, error) {
	b := StartingPoint{First: c.ControlPlanes()[0]}
	if err := requireOneCA(c, facts); err != nil {
		return b, err
	}
	for _, h := range c.ControlPlanes() {
		f := facts[h.Name]
		b.Established = b.Established || f.Marker.Established
		if f.Etcd && !b.InitStarted {
			b.First, b.InitStarted = h, true
		}
	}
	if err := checkBalancerChange(c, facts, b); err != nil {
		return b, err
	}
	return b, requireNoOrphans(c, facts, b)
}

// requireSameVersion rejects a version change. During an upgrade, a master may join at either of the
// versions that run.
func requireSameVersion(c *inventory.Cluster, facts map[string]HostFacts, found gatekeeper.Found) error {
	wanted := c.Spec.Kubernetes.Version
	if found.Has(gatekeeper.Upgrade) && slices.ContainsFunc(c.ControlPlanes(), func(h inventory.Host) bool { return facts[h.Name].version == wanted }) {
		return nil
	}
	for _, h := range c.ControlPlanes() {
		if err := facts[h.Name].versionErr; err != nil {
			return failure.OnHost(h.Name, err)
		}
		if v := facts[h.Name].version; v != "" && v != wanted {
			run := "ha-install upgrade INVENTORY; or set spec.kubernetes.version to " + v + " to keep the running version. An upgrade needs all masters, so replace a lost one at " + v + " first"
			if len(c.ControlPlanes()) == 2 {
				run = "set spec.kubernetes.version to " + v + ", and run the same command again. Two masters cannot be upgraded, so add a third at " + v + " first"
			}
			if found.Has(gatekeeper.ReversibleUpgrade) { // its second command needs all hosts, which this one may have to repair
				run = "set spec.kubernetes.version to " + v + ", and run the same command again. The masters emulate that version until ha-install upgrade finalize INVENTORY"
			}
			return &failure.ConflictError{
				What: fmt.Sprintf("%s runs Kubernetes %s, the inventory wants %s", h.Name, v, wanted),
				Why:  "apply does not change the version of a running cluster: an upgrade must follow a specific order",
				Run:  run,
			}
		}
	}
	return nil
}

// requireOneCA rejects hosts that are marked with the same cluster name but different CAs.
func requireOneCA(c *inventory.Cluster, facts map[string]HostFacts) error {
	last, at := state.Marker{}, ""
	for _, h := range c.Spec.Hosts {
		m := facts[h.Name].Marker
		if m.Cluster != c.Metadata.Name || m.CASHA256 == "" {
			continue
		}
		if at != "" && !m.SharesCA(last) && !slices.Contains(lineage(c, facts, last.CASHA256), m.CASHA256) {
			return &failure.ConflictError{
				What: fmt.Sprintf("%s and %s belong to two different clusters named %s", at, h.Name, c.Metadata.Name),
				Why:  fmt.Sprintf("their CA sets are %.12s and %.12s", last.CASHA256, m.CASHA256),
				Run:  "check the hosts' addresses, and list only hosts of one cluster in the inventory",
			}
		}
		last, at = m, h.Name
	}
	return nil
}

// requireNoOrphans refuses to create a cluster if workers or balancers already belong to one
// whose masters are not in the inventory.
func requireNoOrphans(c *inventory.Cluster, facts map[string]HostFacts, b StartingPoint) error {
	if b.Established || b.InitStarted {
		return nil
	}
	for _, h := range c.ControlPlanes() {
		if facts[h.Name].Marker.CASHA256 != "" {
			return nil // a run was interrupted before init
		}
	}
	var orphans []string
	for _, h := range c.Spec.Hosts {
		if f := facts[h.Name]; f.Marker.Cluster == c.Metadata.Name && (f.Marker.CASHA256 != "" || f.Node) {
			orphans = append(orphans, h.Name)
		}
	}
	if len(orphans) == 0 {
		return nil
	}
	return &failure.ConflictError{
		What: fmt.Sprintf("%s belong to a cluster %s already, but no master of the inventory does", strings.Join(orphans, ", "), c.Metadata.Name),
		Why:  "making a new cluster would take their balancers and workers away from the running one",
		Run: "put the cluster's masters into the inventory, as in its old inventory, or use other hosts. " +
			"If that cluster is gone for good, reinstall these hosts, or clean them with ha-install reset INVENTORY",
	}
}
