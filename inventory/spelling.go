package inventory

import (
	"regexp"
	"strings"
)

// spellings turn what people type into the one form that the program uses, by
// field. They return other text unchanged, for validation to report.
var spellings = map[string]func(string) string{
	"apiVersion":                     anyCase(APIVersion),
	"kind":                           anyCase(Kind),
	"spec.kubernetes.version":        CanonicalVersion,
	"spec.loadBalancer.mode":         anyCase(BalancerDedicated, BalancerMasters, BalancerExternal),
	"spec.hosts[].role":              anyCase(RoleControlPlane, RoleLoadBalancer, RoleWorker, roleMaster),
	"spec.hosts[].taints[].effect":   anyCase("NoSchedule", "PreferNoSchedule", "NoExecute"),
	"spec.network.cni.plugin":        anyCase(CNIFlannel, CNIManifests, CNINone),
	"spec.network.cni.backend":       anyCase(CNIBackendVXLAN, CNIBackendHostGW),
	"spec.network.cni.networkPolicy": canonicalNetworkPolicy,
	"spec.software.source":           anyCase(SourceBundle, SourceInstalled),
	"spec.hosts[].ssh.bastion.address": func(text string) string {
		if strings.EqualFold(text, NoBastion) { // not anyCase: "n-one" is a host
			return NoBastion
		}
		return text
	},
	"spec.authentication.jwt[].issuer.audienceMatchPolicy": anyCase("MatchAny"),
	"spec.authentication.jwt[].issuer.egressSelectorType":  anyCase("controlplane", "cluster"),
}

var listIndex = regexp.MustCompile(`\[[0-9]+\]`)

// withoutIndexes turns "spec.hosts[2].role" into "spec.hosts[].role".
func withoutIndexes(path string) string { return listIndex.ReplaceAllString(path, "[]") }

// anyCase reads an enum in any letter case, with or without "-" and "_".
func anyCase[T ~string](values ...T) func(string) string {
	return func(text string) string {
		for _, value := range values {
			if fold(text) == fold(string(value)) {
				return string(value)
			}
		}
		return text
	}
}

func canonicalNetworkPolicy(text string) string {
	switch strings.ToLower(text) {
	case "true", "on", "yes", "enabled":
		return string(NetworkPolicyEnforce)
	case "false", "off", "no", "disabled":
		return string(NetworkPolicyIgnore)
	}
	return anyCase(NetworkPolicyEnforce, NetworkPolicyIgnore)(text)
}

// CanonicalVersion turns "1.36.3" and "V1.36.3" into "v1.36.3". It returns
// text that is not a release unchanged.
func CanonicalVersion(text string) string {
	if version := "v" + strings.TrimPrefix(strings.ToLower(text), "v"); release.MatchString(version) {
		return version
	}
	return text
}
