package upgrade

import (
	"fmt"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/software/release"
)

// Step is the part of an upgrade that a run makes.
type Step string

const (
	Whole      Step = ""
	Reversible Step = "--reversible" // the new control plane emulates the old minor
	Back       Step = "back"         // from Reversible to the old release
	Finalize   Step = "finalize"     // from Reversible to the end of Whole
)

func (s Step) verb() string {
	if s == Whole {
		return "upgrade"
	}
	return "upgrade " + string(s)
}

// progress is how far the nodes are from the release that they were installed or last upgraded to.
type progress struct {
	actsAs   string // the oldest release that a master acts as
	emulator string // the release that emulates it on some master; "" if none does
	// committed says why there is no way back; "" if there is one.
	committed string
}

func (u *clusterUpgrade) progress() (p progress) {
	var oldest release.Version
	for _, ih := range u.Cluster.ControlPlanes() {
		n := u.nodes[ih.Name]
		if v, err := release.Parse(n.manifests["kube-apiserver"]); err == nil && (p.actsAs == "" || v.Compare(oldest) < 0) {
			oldest, p.actsAs = v, n.manifests["kube-apiserver"]
		}
		if n.emulator != "" {
			p.emulator = n.emulator
		}
	}
	for _, ih := range u.Cluster.ControlPlanes() {
		if n := u.nodes[ih.Name]; n.inEtcdStep || n.cordoned == upgradeCordonOwner || !n.atVersion(p.actsAs) {
			p.committed = "the upgrade of " + ih.Name + " has begun for good"
		}
	}
	return p
}

// allows refuses a step towards the release to that the cluster cannot take from here.
func (p progress) allows(step Step, to string) error {
	refuse := func(what, why, run string) error { return &failure.ConflictError{What: what, Why: why, Run: run} }
	emulation := fmt.Sprintf("masters run %s and emulate %s", p.emulator, p.actsAs)
	finalize := "ha-install upgrade finalize --to " + p.emulator + " INVENTORY"
	either := finalize + ", or ha-install upgrade back --to " + p.actsAs + " INVENTORY"
	switch {
	case p.committed != "" && (step == Back || step == Reversible):
		return refuse(p.committed, "etcd and the kubelets cannot go back", "ha-install upgrade finalize INVENTORY, with the new version")
	case step == Back && to != p.actsAs && p.emulator == "":
		return refuse("there is no way back from "+p.actsAs, "only upgrade --reversible keeps one, until upgrade finalize", "ha-install versions INVENTORY, which shows what runs")
	case step == Back && to != p.actsAs:
		return refuse(emulation+", the inventory wants "+to, "upgrade back needs the software of "+p.actsAs, "set spec.kubernetes.version to "+p.actsAs+", or ha-install upgrade back --to "+p.actsAs+" INVENTORY")
	case step == Back:
		return nil
	case p.emulator != "" && step == Whole:
		return refuse(emulation, "an upgrade would end the way back", either)
	case p.emulator != "" && to != p.emulator:
		return refuse(emulation+", the inventory wants "+to, "a reversible upgrade keeps its target", either)
	case step == Finalize && p.emulator == "" && p.committed == "" && to != p.actsAs:
		return refuse("there is nothing to finalize: the masters run "+p.actsAs, "no upgrade --reversible has begun", "ha-install upgrade INVENTORY")
	case step == Reversible && sameMinor(to, p.actsAs):
		return refuse(fmt.Sprintf("%s and %s are of the same minor version", p.actsAs, to), "Kubernetes emulates only earlier minors", "ha-install upgrade INVENTORY")
	}
	return nil
}

func sameMinor(a, b string) bool {
	x, err := release.Parse(a)
	y, err2 := release.Parse(b)
	return err == nil && err2 == nil && minorOf(x) == minorOf(y)
}
