package inventory

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/validate/content"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ha-install/ha-install/inventory/strictyaml"
)

func (v *validator) hosts() {
	if v.HasError(hostsFromPath) { // the entries may lack what that file would add
		return
	}
	if len(v.c.Spec.Hosts) == 0 {
		v.err("spec.hosts", "no hosts", "list the machines: name, address, role")
		return
	}
	for i, h := range v.c.Spec.Hosts {
		path := fmt.Sprintf("spec.hosts[%d]", i)
		if v.HasError(path) {
			continue
		}
		v.host(path, h)
	}
	v.unique("name", func(h Host) string { return h.Name })
	v.unique("address", v.sshDestination)
	v.unique("internalAddress", func(h Host) string {
		if ip := h.IP(); ip.IsValid() {
			return ip.String()
		}
		return ""
	})
}

// sshDestination returns the host's SSH destination, which must be unique. Hosts may
// share an address if their ports differ (Vagrant, NAT).
func (v *validator) sshDestination(h Host) string {
	if h.Address == "" {
		return ""
	}
	s := v.c.EffectiveSSH(h)
	address := strings.ToLower(h.Address)
	if ip, err := netip.ParseAddr(address); err == nil {
		address = ip.String() // IPv6 has many spellings
	}
	key := fmt.Sprintf("%s %d", address, s.Port)
	if s.Bastion != nil {
		key += fmt.Sprintf(" %s %d", s.Bastion.Address, s.Bastion.Port)
	}
	return key
}

// unique reports hosts that have the same value in a field.
func (v *validator) unique(field string, of func(Host) string) {
	first := map[string]string{}
	for i, h := range v.c.Spec.Hosts {
		path, value := fmt.Sprintf("spec.hosts[%d].%s", i, field), of(h)
		if value == "" || v.HasError(path) {
			continue
		}
		earlier, taken := first[value]
		switch {
		case !taken:
			first[value] = path
		case field == "internalAddress" && !v.Given(path) && v.HasError(fmt.Sprintf("spec.hosts[%d].address", i)):
			// It defaults to the address, which already has an error.
		default:
			v.err(path, "the same as "+v.line(earlier), "every host needs its own")
		}
	}
}

func (v *validator) host(path string, h Host) {
	if v.required(path+".name", h.Name, "name the host; it becomes the Node's name") {
		v.hostName(path+".name", h.Name)
	}
	if from := v.c.Spec.HostsFrom; from != "" && h.Address == "" && h.Role == "" {
		v.err(path+".address", "missing, and "+from+" does not list this host", "write its address and role, or delete the entry")
		return
	}
	if v.required(path+".address", h.Address, "want the IP address or DNS name where SSH reaches the host") {
		v.reachable(path+".address", h.Address)
	}
	v.internal(path, h)
	if v.required(path+".role", string(h.Role), "want one of control-plane, load-balancer, worker") {
		oneOf(v, path+".role", h.Role, RoleControlPlane, RoleLoadBalancer, RoleWorker)
	}
	if h.Role == RoleLoadBalancer {
		for _, field := range []string{".labels", ".taints", ".kubeletArgs", ".kubeletConfiguration", ".containerd"} {
			if v.Given(path + field) {
				v.err(path+field, "a load-balancer host is not a Node", "remove it")
			}
		}
	}
	v.settings(path, h)
}

func (v *validator) internal(path string, h Host) {
	at := path + ".internalAddress"
	if h.InternalAddress == "" {
		switch ip, err := netip.ParseAddr(h.Address); {
		case v.Given(at) && err == nil && whyUnusable(ip) == "":
			v.err(at, "the value is empty", "remove it to use the address "+h.Address+", or write the IP address that the cluster uses for this host")
		case h.Address == "" || v.HasError(path+".address"):
		case err != nil:
			v.err(at, "missing, and the address is a DNS name", "want the IP address that the cluster uses for this host")
		default:
			v.err(at, fmt.Sprintf("missing, and the address %s %s", ip, whyUnusable(ip)),
				"want the IP address that the cluster uses for this host")
		}
		return
	}
	if v.Given(at) {
		v.machineIP(at, h.InternalAddress)
	}
}

// machineIP requires an IP address that other machines can reach.
func (v *validator) machineIP(path, text string) {
	ip, err := netip.ParseAddr(text)
	if err != nil {
		v.err(path, strictyaml.Quote(text)+" is not an IP address", "want one such as 192.0.2.11")
		return
	}
	if why := whyUnusable(ip); why != "" {
		v.err(path, text+" "+why, "want an address that the other hosts can reach")
	}
}

var allDigits = regexp.MustCompile(`^[0-9.]+$`)

// reachable requires an IP address or a DNS name. It allows loopback, for forwarded ports.
func (v *validator) reachable(path, text string) {
	if ip, err := netip.ParseAddr(text); err == nil {
		if why := whyUnusable(ip); why != "" && !ip.IsLoopback() {
			v.err(path, text+" "+why, "want an address that this machine can reach")
		}
		return
	}
	v.dnsName(path, text)
}

// dnsName reports an invalid DNS name and guesses the mistake.
func (v *validator) dnsName(path, text string) {
	lower := strings.ToLower(text)
	if len(validation.IsDNS1123Subdomain(lower)) == 0 && !allDigits.MatchString(text) {
		return
	}
	hint := "want one such as 192.0.2.11 or cp-1.example.com"
	_, port := netip.ParseAddrPort(text)
	switch {
	case strings.Contains(text, "://"):
		hint = "want the bare name or address, without the scheme"
	case strings.Contains(text, "@"):
		hint = "want the bare name or address: the user goes into ssh.user"
	case port == nil, strings.Count(text, ":") == 1:
		hint = "want the bare name or address: a port has a field of its own"
	}
	v.err(path, strictyaml.Quote(text)+" is neither an IP address nor a DNS name", hint)
}

// ownedLabels are set by the kubelet or by kubeadm.
var ownedLabels = []string{
	"kubernetes.io/hostname", "kubernetes.io/os", "kubernetes.io/arch",
	"node-role.kubernetes.io/control-plane",
}

func (v *validator) labels(path string, labels map[string]string) {
	for key, value := range labels {
		at := strictyaml.Child(path, key)
		switch problems := content.IsLabelKey(key); {
		case len(problems) > 0:
			v.err(at, strictyaml.Quote(key)+" is not a valid label key", "want [DNS name/]name, such as example.com/rack: at most 63 of letters, digits, \"-\", \"_\", \".\" after the \"/\"")
		case slices.Contains(ownedLabels, key):
			v.err(at, key+" is set by Kubernetes itself", "remove it")
		case len(content.IsLabelValue(value)) > 0:
			v.err(at, strictyaml.Quote(value)+" is not a valid label value", "want at most 63 of letters, digits, \"-\", \"_\", \".\", beginning and ending with a letter or digit")
		}
	}
}

func (v *validator) taints(path string, taints []Taint) {
	first := map[string]string{}
	for i, taint := range taints {
		at := fmt.Sprintf("%s[%d]", path, i)
		if v.HasError(at) {
			continue
		}
		if v.required(at+".key", taint.Key, "want a key such as example.com/gpu") &&
			len(content.IsLabelKey(taint.Key)) > 0 {
			v.err(at+".key", strictyaml.Quote(taint.Key)+" is not a valid taint key", "want [DNS name/]name, such as example.com/gpu")
		}
		if len(content.IsLabelValue(taint.Value)) > 0 {
			v.err(at+".value", strictyaml.Quote(taint.Value)+" is not a valid taint value", "want at most 63 of letters, digits, \"-\", \"_\", \".\"")
		}
		const effects = "want one of NoSchedule, PreferNoSchedule, NoExecute"
		if v.required(at+".effect", taint.Effect, effects) {
			oneOf(v, at+".effect", taint.Effect, "NoSchedule", "PreferNoSchedule", "NoExecute")
		}
		key := taint.Key + ":" + taint.Effect
		if earlier, taken := first[key]; taken {
			v.err(at, "the same key and effect as "+v.line(earlier), "remove one")
		}
		first[key] = at
	}
}
