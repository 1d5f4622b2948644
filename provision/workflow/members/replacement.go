package members

import (
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

// ReplaceOptions names the lost hosts and their replacements.
type ReplaceOptions struct {
	Lost []inventory.Host
	// With names the replacements: other inventory hosts, or the same hosts reinstalled or
	// without their data. If it is empty, the lost hosts are only removed.
	With []string
	// Backup says where to save the snapshot taken before any change.
	Backup snapshot.Options
}

// ReplaceTarget finds the lost masters and returns the desired cluster. Connect the session
// for Replace to that cluster. with names the replacements and defaults to lost. A lost
// host that does not return is left out, and only probed to confirm that it is dead. Dead workers may be
// named beside the masters, since the run needs every host that it is not told about.
func ReplaceTarget(c *inventory.Cluster, lost, with []string) (*inventory.Cluster, ReplaceOptions, error) {
	workers := slices.DeleteFunc(c.Workers(), func(ih inventory.Host) bool { return !slices.Contains(lost, ih.Name) })
	if others := slices.DeleteFunc(slices.Clone(lost), func(name string) bool { return slices.Contains(inventory.HostNames(workers), name) }); len(others) > 0 {
		lost = others
	}
	if len(with) == 0 {
		with = lost
	}
	masters := func(names []string) ([]inventory.Host, string) {
		var found []inventory.Host // in the inventory's order, whatever the order of the names
		for _, ih := range c.ControlPlanes() {
			if slices.Contains(names, ih.Name) {
				found = append(found, ih)
			}
		}
		for _, name := range names {
			if !slices.Contains(inventory.HostNames(found), name) {
				return nil, name
			}
		}
		return found, ""
	}
	gone, missing := masters(lost)
	if missing != "" {
		return nil, ReplaceOptions{}, &failure.ConflictError{What: "the inventory has no master " + missing, Why: "replace identifies a lost master by the addresses in its inventory entry",
			Run: "leave its lines in the inventory until it has been replaced; for a worker, run ha-install remove INVENTORY HOST (with --dead if it is dead), then join a new one with apply"}
	}
	come, missing := masters(with)
	if missing != "" {
		all := strings.Join(lost, ", ")
		return nil, ReplaceOptions{}, &failure.ConflictError{What: "the inventory has no master " + missing, Why: "the replacement for " + all + " must be listed there as an additional master",
			Run: "add its lines with role control-plane, keep those of " + all + ", then the same command again"}
	}
	o := ReplaceOptions{Lost: append(gone, workers...), With: inventory.HostNames(come)}
	for _, name := range inventory.HostNames(o.Lost) {
		if !o.reusesName(name) {
			c = inventory.WithoutHost(c, name)
		}
	}
	return c, o, nil
}

// reusesName reports whether a lost master is replaced under its own name.
func (o ReplaceOptions) reusesName(name string) bool { return slices.Contains(o.With, name) }

// verb returns the command that the operator ran.
func (o ReplaceOptions) verb() string {
	if len(o.With) == 0 {
		return "remove"
	}
	return "replace"
}

// lostNames lists the lost hosts, separated by commas.
func (o ReplaceOptions) lostNames() string { return strings.Join(inventory.HostNames(o.Lost), ", ") }

// lostHost is a lost host and its remaining state in the cluster.
type lostHost struct {
	inventory.Host
	known    inventory.Host // with the address that etcd has, which DHCP may have changed since
	member   quorum.Member  // ID 0 when it has none
	node     bool           // its Node is in the API
	sameName bool           // it is replaced under its own name
	fenced   bool           // and it has no old cluster state
	unproven bool           // it is bare, and its member is at an address that may be another machine's
	foreign  bool           // its etcd serves a cluster of its own
	etcdDown bool           // or it has a data directory but no running etcd
}

// replacement is one run of `ha-install replace` or `ha-install remove --dead`. It removes
// the lost hosts through the remaining ones, then joins the replacements as apply does.
type replacement struct {
	target *node.Kit // of the desired cluster
	ReplaceOptions
	remaining *node.Kit // the cluster's hosts that are not lost
	lost      []*lostHost
	uncleaned []*lostHost                // other masters that have no member, but their old files
	resumed   bool                       // an earlier run started removing members
	noted     map[string]quorum.MemberID // their IDs by host; 0 if that run finished or used an older version
	ended     bool                       // that run finished
}

// noQuorumError explains that lost members cannot be removed without quorum.
func (o ReplaceOptions) noQuorumError(v quorum.Verdict, cause error) error {
	return &quorum.Error{What: o.verb() + " " + o.lostNames(), Reason: "a member can only be " + o.verb() + "d while the others hold quorum", Verdict: v, Err: cause,
		Run: "bring other masters back first; if they are permanently lost: ha-install recover INVENTORY"}
}
