package inventory

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
)

// Default names settings that a cluster has without its inventory asking for them, and that need a restart. A
// cluster has those of the release that made it, until an upgrade gives it more. The names are stored on the masters.
type Default string

// The defaults since 6f389c4d, whose clusters have none.
const (
	DefaultDeadNodes   Default = "dead-nodes"   // a dead node is noticed sooner, and its pods move sooner
	DefaultEvictions   Default = "evictions"    // an own evictionHard keeps the thresholds of the disks
	DefaultExternalIPs Default = "external-ips" // no Service may claim an external IP
	DefaultKubeletTLS  Default = "kubelet-tls"  // the API servers verify the kubelets
	DefaultMerging     Default = "merging"      // an empty section or a list of admission plugins drops no protection
	DefaultResources   Default = "resources"    // reservations, a limit of processes, and the control plane's requests
	DefaultUnits       Default = "units"        // protected memory, the limit of open files, and a master's first taints
)

// AllDefaults returns the defaults that this release knows.
func AllDefaults() []Default {
	return []Default{
		DefaultDeadNodes, DefaultEvictions, DefaultExternalIPs, DefaultKubeletTLS, DefaultMerging, DefaultResources, DefaultUnits,
	}
}

// Defaults are those that one cluster has.
type Defaults struct {
	Names []Default // sorted; they may include those of a later release
	// EtcdQuota was chosen for the cluster's first masters, in bytes. It is 0 if none was.
	EtcdQuota int64
}

// DefaultsVariable carries a cluster's Defaults. It is a variable of the API server in kubeadm's configuration, so it
// is written, rolled back, backed up and restored together with the settings that it stands for.
const DefaultsVariable = "HA_INSTALL_DEFAULTS"

const quotaPrefix = "quota="

// String is the value of DefaultsVariable.
func (d Defaults) String() string {
	var words []string
	for _, name := range d.Names {
		words = append(words, string(name))
	}
	if d.EtcdQuota > 0 {
		words = append(words, quotaPrefix+strconv.FormatInt(d.EtcdQuota, 10))
	}
	return strings.Join(words, ",")
}

var defaultsValue = regexp.MustCompile(`name: ` + DefaultsVariable + `\s+value: "?([-a-z0-9=,]+)`)

// DefaultsIn returns the defaults that kubeadm's documents, or an API server's manifest, were written with.
func DefaultsIn(document []byte) (d Defaults) {
	match := defaultsValue.FindSubmatch(document)
	if match == nil {
		return d
	}
	for word := range strings.SplitSeq(string(match[1]), ",") {
		if bytes, is := strings.CutPrefix(word, quotaPrefix); is {
			d.EtcdQuota, _ = strconv.ParseInt(bytes, 10, 64) // a damaged one counts as none
		} else {
			d = d.With(Default(word))
		}
	}
	return d
}

// With returns d with more defaults.
func (d Defaults) With(names ...Default) Defaults {
	d.Names = slices.Compact(slices.Sorted(slices.Values(slices.Concat(d.Names, names))))
	return d
}

// Union returns what either has.
func (d Defaults) Union(other Defaults) Defaults {
	d.EtcdQuota = max(d.EtcdQuota, other.EtcdQuota)
	return d.With(other.Names...)
}

// Defaults returns the defaults that the inventory is rendered with. Until they are known, they are a new cluster's.
// An adopted cluster has none.
func (c *Cluster) Defaults() (d Defaults) {
	switch {
	case c.IsAdopted():
		return d
	case c.KnowsDefaults():
		return *c.defaults.Load()
	}
	return Defaults{Names: slices.DeleteFunc(AllDefaults(), func(name Default) bool { return c.ObstacleTo(name) != "" })}
}

// Has reports whether the cluster has a default.
func (c *Cluster) Has(name Default) bool { return slices.Contains(c.Defaults().Names, name) }

// KnowsDefaults reports whether the defaults are those of an actual cluster.
func (c *Cluster) KnowsDefaults() bool { return c.defaults != nil && c.defaults.Load() != nil }

// ForRun returns a copy of the inventory whose defaults are its own.
func (c *Cluster) ForRun() *Cluster {
	own := *c
	own.defaults = new(atomic.Pointer[Defaults])
	if c.defaults != nil {
		own.defaults.Store(c.defaults.Load())
	}
	return &own
}

// AddDefaults notes that the cluster has these defaults. That holds for every copy that was made of the result
// of ForRun, because a run takes its subsets of the hosts before it has read them.
func (c *Cluster) AddDefaults(d Defaults) {
	if c.defaults == nil {
		c.defaults = new(atomic.Pointer[Defaults])
	}
	if known := c.defaults.Load(); known != nil {
		d = d.Union(*known)
	}
	c.defaults.Store(&d)
}

// WithDefaults returns a copy of the inventory for a cluster that has exactly these defaults.
func (c *Cluster) WithDefaults(d Defaults) *Cluster {
	own := c.ForRun()
	own.defaults.Store(&d)
	return own
}

// ObstacleTo says why a new cluster of this inventory does not get a default, or returns "".
func (c *Cluster) ObstacleTo(name Default) string {
	mode := c.Spec.LoadBalancer.Mode
	switch {
	case name == DefaultDeadNodes && mode == BalancerExternal:
		return "behind an external balancer, a healthy kubelet may need 45 s to leave a dead API server"
	case name == DefaultDeadNodes && mode == BalancerDedicated && len(c.Balancers()) < 2:
		return "a reboot of the only balancer would evict the workers' pods"
	case name == DefaultKubeletTLS:
		for _, h := range c.Spec.Hosts {
			if h.SetsKubeletArg("node-ip", "cert-dir", "tls-cert-file") {
				return "the kubeletArgs of " + h.Name + " choose its address or its certificate"
			}
		}
	}
	return ""
}

// SetsKubeletArg reports whether the host's kubeletArgs have one of these flags.
func (h Host) SetsKubeletArg(names ...string) bool {
	return slices.ContainsFunc(h.KubeletArgs, func(arg Arg) bool { return slices.Contains(names, strings.ReplaceAll(arg.Name, "_", "-")) })
}
