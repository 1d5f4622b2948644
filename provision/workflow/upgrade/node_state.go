package upgrade

import (
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/masterfiles"
)

// nodeUpgradeState is what runs on a node before an upgrade, or half way through one.
type nodeUpgradeState struct {
	manifests        map[string]string // masters only: image tags by component
	emulator         string            // masters only: the release that runs, if manifests has the one that it emulates
	masterFiles      masterfiles.Index // masters only
	kubelet          string            // the version that the Node reports
	cordoned         string            // the owner of our cordon, if any; see kube.Cordon
	controlPlaneErr  error             // masters only: why the control plane is down
	interrupted      bool              // an upgrade of this node was interrupted
	inEtcdStep       bool              // masters only: its etcd step was interrupted
	staleCheckpoints bool              // the kubelet's CPU or memory manager policy changes
	ownFields        []string          // the fields of the host and its group that the kubelet does not run with
	ownPolicy        bool              // see kubeletflags.State.HasOwnPolicy
}

// atVersion reports whether a node's manifests and kubelet are at version to. It ignores
// etcd's tag: etcd has its own versions, and its manifest is written with the others.
func (n nodeUpgradeState) atVersion(to string) bool {
	for component, tag := range n.manifests {
		if component != "etcd" && tag != to {
			return false
		}
	}
	return !n.interrupted && n.kubelet == to && (n.manifests == nil || len(n.manifests) == len(kube.Components))
}

// inProgress reports whether an interrupted run cordoned or changed the node.
func (n nodeUpgradeState) inProgress(to string) bool {
	return n.cordoned != "" || n.partlyUpgraded(to)
}

// partlyUpgraded reports whether an earlier run started replacing the node's components, which
// may explain its current faults. A cordon alone does not count.
func (n nodeUpgradeState) partlyUpgraded(to string) bool {
	if n.inEtcdStep {
		return true
	}
	if n.atVersion(to) {
		return n.controlPlaneErr != nil
	}
	if n.interrupted || n.manifests != nil && len(n.manifests) < len(kube.Components) || n.kubelet == to {
		return true
	}
	for component, tag := range n.manifests {
		if component != "etcd" && tag == to {
			return true
		}
	}
	return false
}
