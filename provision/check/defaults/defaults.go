// Package defaults decides which of this release's defaults a running cluster can get without harm to its workloads.
// It only reads. A default that it cannot prove harmless is held back, and judged again by the next upgrade.
package defaults

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

var descriptions = map[inventory.Default]string{
	inventory.DefaultDeadNodes:   "a dead node leaves the Services sooner, and pods that are made from now on leave it sooner",
	inventory.DefaultEvictions:   "an evictionHard of the inventory keeps the thresholds of the disks that it does not name",
	inventory.DefaultExternalIPs: "no Service may claim an external IP",
	inventory.DefaultKubeletTLS:  "the API servers verify the kubelets' certificates",
	inventory.DefaultMerging:     "an empty section, or a list of admission plugins, drops no protection",
	inventory.DefaultResources: "each node reserves memory and CPU and limits a pod's processes; etcd and the API server request more; " +
		"a master that is short of memory kills a pod's process that is far above its request",
	inventory.DefaultUnits: "the daemons' memory is protected, containers may open 65,535 files, and masters register with their taints",
}

// Verdict is what an upgrade does about one default that the cluster lacks.
type Verdict struct {
	Name inventory.Default
	// HeldBack says what the default would hit. It is "" if the cluster gets the default.
	HeldBack string
}

// Verdicts are those of one upgrade.
type Verdicts []Verdict

// Give decides about each default that the cluster lacks, and adds the harmless ones to the session's inventory.
// It asks nothing of a cluster that has them all.
func Give(ctx context.Context, s *session.Session) (all Verdicts, _ error) {
	if s.Cluster.IsAdopted() {
		return nil, nil
	}
	j := &judge{Session: s}
	j.loads = sync.OnceValues(func() (map[string]load, error) { return readLoads(ctx, s) })
	var given inventory.Defaults
	for _, name := range slices.DeleteFunc(inventory.AllDefaults(), s.Cluster.Has) {
		obstacle, err := j.obstacleTo(ctx, name)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if err != nil {
			obstacle = "the check could not be made: " + err.Error()
		}
		if obstacle == "" {
			given = given.With(name)
		}
		all = append(all, Verdict{name, obstacle})
	}
	if len(given.Names) > 0 {
		s.Cluster.AddDefaults(given)
	}
	return all, nil
}

type judge struct {
	*session.Session
	loads func() (map[string]load, error)
}

func (j *judge) obstacleTo(ctx context.Context, name inventory.Default) (string, error) {
	// With the defaults, the first master would encrypt Secrets that the others cannot read.
	if section := kubeadm.EmptyAPIServerFlags(j.Cluster); section != "" && !j.Cluster.Has(inventory.DefaultMerging) {
		return section + " is empty; delete its line", nil
	}
	switch name {
	case inventory.DefaultEvictions:
		return j.fullDisks()
	case inventory.DefaultExternalIPs:
		return j.servicesWithExternalIPs(ctx)
	case inventory.DefaultKubeletTLS:
		return j.unverifiableKubelets(ctx)
	case inventory.DefaultResources:
		return j.fullNodes(ctx)
	}
	return j.Cluster.ObstacleTo(name), nil
}

// String has a line for each default.
func (v Verdicts) String() string {
	var given, held, parts []string
	for _, verdict := range v {
		line := "\n  " + string(verdict.Name) + ": " + descriptions[verdict.Name]
		if verdict.HeldBack == "" {
			given = append(given, line)
		} else {
			held = append(held, line+"\n    because "+verdict.HeldBack)
		}
	}
	if len(given) > 0 {
		parts = append(parts, "the cluster gets these new defaults:"+strings.Join(given, ""))
	}
	if len(held) > 0 {
		parts = append(parts, "these defaults are held back, and the next upgrade checks them again:"+strings.Join(held, ""))
	}
	return strings.Join(parts, "\n")
}

// Report tells the verdicts, in a plan as in a run.
func (v Verdicts) Report() phase.Check {
	return phase.Check{Name: "the new defaults", Run: func(ctx context.Context) error {
		if len(v) > 0 {
			phase.Tell(ctx, v.String())
		}
		return nil
	}}
}

// firstOf joins the first few findings.
func firstOf(findings []string) string {
	const most = 3
	if slices.Sort(findings); len(findings) > most {
		findings = append(findings[:most], "and more")
	}
	return strings.Join(findings, "; ")
}
