// Package netpolicy enforces NetworkPolicies beside flannel, which knows none.
// It runs kube-router's firewall on every node.
package netpolicy

import (
	"path"
	"strings"

	"github.com/ha-install/ha-install/inventory"
)

// Name is that of the DaemonSet, its ServiceAccount and its role.
const Name = "kube-router-firewall"

// upstreamImage is for hosts that pull their images.
const upstreamImage = "cloudnativelabs/kube-router:v2.12.1"

// Image returns the firewall's image among a bundle's, or "" when there is none. bundled is nil for
// installed software. Those hosts may have no registry, so they pull only on request.
func Image(cni inventory.CNI, bundled []string) string {
	if bundled == nil {
		if cni.NetworkPolicy == inventory.NetworkPolicyEnforce {
			return upstreamImage
		}
		return ""
	}
	for _, image := range bundled {
		if strings.HasPrefix(path.Base(image), "kube-router:") {
			return image
		}
	}
	return ""
}

// Action is what a run does about the firewall.
type Action int

const (
	Leave   Action = iota
	Install        // or update
	Remove
	Ask // policies have no effect, and the inventory does not say that this is meant
)

// State is what the decision rests on, beside the inventory.
type State struct {
	New       bool // the cluster is being created
	Installed bool
	Image     string
}

// Decide never turns enforcement on in a running cluster unasked: policies
// that did nothing would suddenly cut connections.
func Decide(cni inventory.CNI, s State) Action {
	unwanted := cni.NetworkPolicy == inventory.NetworkPolicyIgnore || cni.Plugin == inventory.CNICilium
	switch {
	case unwanted && s.Installed:
		return Remove
	case unwanted || cni.Plugin != inventory.CNIFlannel:
		return Leave
	case s.Image != "" && (s.New || s.Installed || cni.NetworkPolicy == inventory.NetworkPolicyEnforce):
		return Install
	case s.Installed:
		return Leave
	}
	return Ask
}
