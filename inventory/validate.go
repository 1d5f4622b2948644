package inventory

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ha-install/ha-install/inventory/strictyaml"
)

// validator reports what is wrong with a decoded Cluster.
type validator struct {
	*strictyaml.Source
	c *Cluster
}

func validate(s *strictyaml.Source, c *Cluster) {
	v := &validator{Source: s, c: c}
	v.metadata()
	v.kubernetes()
	v.groups()
	v.hosts()
	v.zones()
	v.counts()
	v.endpoint()
	v.loadBalancer()
	v.ssh("spec.ssh", c.Spec.SSH, true)
	v.network()
	v.addressOverlaps()
	v.primaryFamily()
	v.dualStack()
	v.ipv6VIP()
	v.frontends()
	v.failover()
	v.firewall()
	v.proxy()
	v.registries()
	v.packages("spec.packages", c.Spec.Packages)
	v.addons()
	v.software()
	v.pki()
	v.certificates()
	v.etcd()
	v.preflight()
	v.copies()
	v.escapedCharacters()
	v.backup()
	v.alerts()
	v.raw()
	v.masterFiles()
	v.adoption()
}

func (v *validator) err(path, message, hint string) { v.Error(path, message, hint) }

func (v *validator) warn(path, message, hint string) {
	issue := v.Issue(path, message, hint)
	issue.Warning = true
	v.Issues = append(v.Issues, issue)
}

// required reports a missing value. It returns true if there is a value to validate.
func (v *validator) required(path, value, hint string) bool {
	if value == "" {
		v.err(path, "missing", hint)
	}
	return value != "" && !v.HasError(path)
}

// oneOf reports a value that is not in want.
func oneOf[T ~string](v *validator, path string, value T, want ...T) {
	if slices.Contains(want, value) {
		return
	}
	names := make([]string, len(want))
	for i, w := range want {
		names[i] = string(w)
	}
	hint := "want one of " + strings.Join(names, ", ")
	if near := strictyaml.Nearest(string(value), names); near != "" {
		hint = "did you mean " + near + "?"
	}
	v.err(path, strictyaml.Quote(string(value))+" is not known", hint)
}

// line formats a path with its line number, for a message about another field.
func (v *validator) line(path string) string {
	at := v.Issue(path, "", "")
	if v.c.Spec.HostsFrom != "" {
		return fmt.Sprintf("%s (line %d of %s)", at.Path, at.Line, at.File)
	}
	return fmt.Sprintf("%s (line %d)", at.Path, at.Line)
}

func (v *validator) metadata() {
	name := v.c.Metadata.Name
	if v.required("metadata.name", name, "name the cluster; commands that delete data ask for it") {
		v.label("metadata.name", name)
	}
}

// label reports an invalid DNS label.
func (v *validator) label(path, name string) {
	if len(validation.IsDNS1123Label(name)) > 0 {
		v.err(path, strictyaml.Quote(name)+" is not a DNS label",
			"want at most 63 of a-z, 0-9 and \"-\", beginning and ending with a letter or digit")
	}
}

var release = regexp.MustCompile(`^v(0|[1-9][0-9]*)\.(0|[1-9][0-9]*)\.(0|[1-9][0-9]*)$`)

func (v *validator) kubernetes() {
	const path = "spec.kubernetes.version"
	version := v.c.Spec.Kubernetes.Version
	if !v.required(path, version, "want a release such as v1.36.3") {
		return
	}
	parts := release.FindStringSubmatch(version)
	if parts == nil {
		hint := "want a release with all three numbers, such as v1.36.3"
		v.err(path, strictyaml.Quote(version)+" is not a release of Kubernetes", hint)
		return
	}
	major, _ := strconv.Atoi(parts[1]) // too large becomes MaxInt: not 1 either
	minor, _ := strconv.Atoi(parts[2])
	switch {
	case major != 1:
		v.err(path, version+" is not a release of Kubernetes", "releases begin with v1.")
	case minor < oldestMinor:
		v.err(path, version+" is too old", fmt.Sprintf("want v1.%d.0 or later", oldestMinor))
	case minor > NewestTestedMinor():
		v.warnUntested(path, version, minor)
	}
}

// counts validates the number of hosts in each role.
func (v *validator) counts() {
	for i := range v.c.Spec.Hosts {
		if v.HasError(fmt.Sprintf("spec.hosts[%d].role", i)) {
			return
		}
	}
	if v.HasError("spec.hosts") || v.HasError(hostsFromPath) {
		return
	}
	const path = "spec.hosts"
	switch n := len(v.c.ControlPlanes()); {
	case n == 0:
		v.err(path, "no control plane host", "give three hosts the role control-plane")
	case n == 1:
		v.warn(path, "ONE control plane host: for trying out only, nothing survives its loss", "want 3, 5 or 7")
	case n == 2:
		v.warn(path, "TWO control plane hosts: for trying out only, worse than one: the loss of either stops the cluster",
			"want 3, 5 or 7")
	case n > 7:
		v.err(path, fmt.Sprintf("%d control plane hosts: every write waits for %d of them", n, n/2+1),
			"etcd supports at most 7; want 3, 5 or 7")
	case n%2 == 0:
		v.warn(path, fmt.Sprintf("%d control plane hosts: can lose %d, no more than %d could, and each write waits for one more",
			n, n-(n/2+1), n-1), "want 3, 5 or 7")
	}
	v.balancerCount(len(v.c.withRole(RoleLoadBalancer)))
}

func (v *validator) balancerCount(n int) {
	const mode = "spec.loadBalancer.mode"
	switch v.c.Spec.LoadBalancer.Mode {
	case BalancerDedicated:
		if n == 0 {
			v.err(mode, "no host has the role load-balancer",
				"add two with role load-balancer, or set mode: masters to have the control plane hosts balance, or mode: external when the balancer is your own")
		}
		if n == 1 {
			v.warn(mode, "one load-balancer host: the balancer itself is then a single point of failure",
				"want two with role load-balancer")
		}
	case BalancerMasters, BalancerExternal, BalancerLocal:
		for i, h := range v.c.Spec.Hosts {
			if h.Role != RoleLoadBalancer {
				continue
			}
			at, what := fmt.Sprintf("spec.hosts[%d].role", i), "a load-balancer host, but "+v.line(mode)+" is "+string(v.c.Spec.LoadBalancer.Mode)
			switch v.c.Spec.LoadBalancer.Mode {
			case BalancerExternal:
				v.err(at, what, "remove the host, or set mode: dedicated")
			case BalancerLocal:
				v.warn(at, what+": it can serve only a former endpoint", "remove the host; if it still holds a VIP, do that after migrate endpoint --finish")
			default:
				v.warn(at, what+": it no longer balances, and apply removes the balancer from it", "remove the host after the next apply")
			}
		}
	}
}

// whyUnusable says why other machines cannot reach a host at ip, or "" if they can.
func whyUnusable(ip netip.Addr) string {
	switch {
	case ip.Zone() != "":
		return "has a zone"
	case ip.Is4In6():
		return "is an IPv4 address in IPv6 form"
	case ip.IsUnspecified():
		return "is the unspecified address"
	case ip.IsLoopback():
		return "is a loopback address"
	case ip.IsMulticast():
		return "is a multicast address"
	case ip.IsLinkLocalUnicast():
		return "is a link-local address"
	}
	return ""
}
