package inventory

import (
	"strings"

	"github.com/ha-install/ha-install/inventory/usertext"
)

// spellings turn what people type into the one form that the program uses, by
// field. They return other text unchanged, for validation to report.
var spellings = map[string]func(string) string{
	"apiVersion":                                           usertext.AnyCase(APIVersion),
	"kind":                                                 usertext.AnyCase(Kind),
	"spec.kubernetes.version":                              CanonicalVersion,
	"spec.loadBalancer.mode":                               usertext.AnyCase(BalancerDedicated, BalancerMasters, BalancerExternal),
	"spec.hosts[].role":                                    usertext.AnyCase(RoleControlPlane, RoleLoadBalancer, RoleWorker, roleMaster),
	"spec.hosts[].taints[].effect":                         usertext.AnyCase("NoSchedule", "PreferNoSchedule", "NoExecute"),
	"spec.network.cni.plugin":                              usertext.AnyCase(CNIFlannel, CNICilium, CNIManifests, CNINone),
	"spec.network.cni.backend":                             usertext.AnyCase(CNIBackendVXLAN, CNIBackendHostGW),
	"spec.network.cni.networkPolicy":                       canonicalNetworkPolicy,
	"spec.backup.schedule":                                 canonicalSchedule,
	"spec.failover":                                        usertext.AnyCase(FailoverStandard, FailoverFast),
	"spec.firewall":                                        usertext.AnyCase(FirewallCheck, FirewallManage),
	"spec.registries[].name":                               canonicalRegistry,
	"spec.software.source":                                 usertext.AnyCase(SourceUpstream, SourceBundle, SourceInstalled),
	"spec.hosts[].ssh.bastion.address":                     canonicalBastion,
	"spec.groups[].ssh.bastion.address":                    canonicalBastion,
	"spec.groups[].taints[].effect":                        usertext.AnyCase("NoSchedule", "PreferNoSchedule", "NoExecute"),
	"spec.authentication.jwt[].issuer.audienceMatchPolicy": usertext.AnyCase("MatchAny"),
	"spec.authentication.jwt[].issuer.egressSelectorType":  usertext.AnyCase("controlplane", "cluster"),
}

// synonyms are the names that other tools give our fields. They only shape the hint of an error.
var synonyms = map[string][]string{
	"host": {"address"}, "ip": {"address", "host", "vip"}, "address": {"host", "vip"}, "hostname": {"name", "address", "host"},
	"internalip": {"internalAddress"}, "privateip": {"internalAddress"}, "privateaddress": {"internalAddress"}, "publicaddress": {"address"},
	"username": {"user"}, "key": {"identityFiles"}, "keypath": {"identityFiles"}, "keyfile": {"identityFiles"}, "privatekey": {"identityFiles"},
	"jumphost": {"bastion"}, "proxyjump": {"bastion"}, "nodes": {"hosts"}, "virtualip": {"vip"},
	"podsubnet": {"podCIDR"}, "servicesubnet": {"serviceCIDR"}, "clusterdomain": {"dnsDomain"},
	"url": {"manifest", "to", "mirror", "http"}, "path": {"manifest", "directory", "to", "bundle"}, "file": {"manifest", "bundle"},
	"endpoint": {"mirror"}, "httpproxy": {"http"}, "httpsproxy": {"https"}, "password": {"credentialsFile", "sudoPasswordFile"},
	"interval": {"schedule"}, "retention": {"keep"}, "type": {"plugin", "mode", "role"}, "provider": {"plugin"},
}

// unknownFieldHints explain fields that people expect, and that the inventory does without.
var unknownFieldHints = map[string]string{
	"spec.groups[].hosts": "hosts name their group: write group in each entry of spec.hosts",
	"spec.groups[].role":  "each entry of spec.hosts has its own role",
	"spec.addons[].repo":  "did you mean repository?",
}

func canonicalBastion(text string) string {
	if strings.EqualFold(text, NoBastion) { // not usertext.AnyCase: "n-one" is a host
		return NoBastion
	}
	return text
}

func canonicalNetworkPolicy(text string) string {
	switch strings.ToLower(text) {
	case "true", "on", "yes", "enabled":
		return string(NetworkPolicyEnforce)
	case "false", "off", "no", "disabled":
		return string(NetworkPolicyIgnore)
	}
	return usertext.AnyCase(NetworkPolicyEnforce, NetworkPolicyIgnore)(text)
}

// CanonicalVersion turns "1.36.3" and "V1.36.3" into "v1.36.3". It returns
// text that is not a release unchanged.
func CanonicalVersion(text string) string {
	if version := "v" + strings.TrimPrefix(strings.ToLower(text), "v"); release.MatchString(version) {
		return version
	}
	return text
}
