package settings

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates"
)

// program is what kubeadm fixes about a static pod.
type program struct {
	name   string
	field  string // in ClusterConfiguration
	port   string
	mounts []string // getHostPathVolumesForTheControlPlane, GetEtcdPodSpec
}

var (
	certificateDirs = []string{templates.PKIDir, "/etc/ssl/certs", "/etc/pki/ca-trust", "/etc/pki/tls/certs",
		"/etc/ca-certificates", "/usr/share/ca-certificates", "/usr/local/share/ca-certificates"}

	apiServer         = program{"kube-apiserver", "apiServer", "6443", certificateDirs}
	controllerManager = program{"kube-controller-manager", "controllerManager", "10257", append([]string{templates.KubernetesDir + "/controller-manager.conf"}, certificateDirs...)}
	scheduler         = program{"kube-scheduler", "scheduler", "10259", []string{templates.KubernetesDir + "/scheduler.conf"}}
	etcd              = program{"etcd", "etcd.local", "2379", []string{templates.PKIDir + "/etcd", templates.EtcdDataDir}}
)

// component is a program with its settings.
type component struct {
	*checker
	program
	args    []inventory.Arg // ours and the inventory's, not kubeadm's
	written []inventory.Arg // the inventory's
	volumes []volume
	flags   map[string]string // the kind of each known flag; nil when they are not known
}

func (k *checker) component(p program, s section) *component {
	c := &component{checker: k, program: p, args: s.ExtraArgs, written: k.cluster.Spec.Kubeadm.ExtraArgs(p.field), volumes: s.ExtraVolumes}
	if k.catalog != nil && (s.ImageTag == "" || templates.IsOwnEtcdTag(k.cluster.Spec.Kubernetes.Version, s.ImageTag)) {
		c.flags = k.catalog.Flags[p.name]
	}
	if p.name != etcd.name { // Kubernetes reads _ as - (WordSepNormalizeFunc)
		for _, args := range [][]inventory.Arg{c.args, c.written} {
			for i := range args {
				args[i].Name = strings.ReplaceAll(args[i].Name, "_", "-")
			}
		}
	}
	return c
}

func (c *component) check(rules ...func(*component)) {
	for _, rule := range rules {
		rule(c)
	}
}

// at is the path of a flag in the inventory, or of the list when the flag is not in it.
func (c *component) at(flag string) string {
	list := clusterField + "." + c.field + ".extraArgs"
	for i, arg := range slices.Backward(c.written) {
		if arg.Name == flag {
			return fmt.Sprintf("%s[%d]", list, i)
		}
	}
	return list
}

func (c *component) refuse(flag, message, hint string) { c.refuseAt(c.at(flag), message, hint) }

func (c *component) warn(flag, message, hint string) { c.warnAt(c.at(flag), message, hint) }

// values returns one value for each time that the flag is given.
func (c *component) values(flag string) (values []string) {
	for _, arg := range c.args {
		if arg.Name == flag {
			values = append(values, arg.Value)
		}
	}
	return values
}

func (c *component) has(flag string) bool { return len(c.values(flag)) > 0 }

// value returns the last value of a flag; "" without one.
func (c *component) value(flag string) string {
	if values := c.values(flag); len(values) > 0 {
		return values[len(values)-1]
	}
	return ""
}

// list returns the comma-separated items of all values.
func (c *component) list(flag string) []string {
	return strings.FieldsFunc(strings.Join(c.values(flag), ","), func(r rune) bool { return r == ',' })
}

// off reports whether a flag is given as false.
func (c *component) off(flag string) bool {
	on, err := strconv.ParseBool(c.value(flag))
	return err == nil && !on
}

func (c *component) number(flag string, fallback float64) float64 {
	if n, err := strconv.ParseFloat(c.value(flag), 64); err == nil {
		return n
	}
	return fallback
}

func (c *component) duration(flag string, fallback time.Duration) time.Duration {
	if d, err := time.ParseDuration(c.value(flag)); err == nil {
		return d
	}
	return fallback
}

// oneOf refuses other values of a flag.
func (c *component) oneOf(flag string, allowed ...string) {
	for _, value := range c.list(flag) {
		if !slices.Contains(allowed, value) {
			c.refuse(flag, fmt.Sprintf("%s does not accept %q for %s", c.name, value, flag), "want one of "+strings.Join(allowed, ", "))
		}
	}
}

// volumeOf returns the innermost volume that holds a file of the container.
func (c *component) volumeOf(file string) (found volume, ok bool) {
	all := slices.Clone(c.volumes)
	for _, dir := range c.mounts {
		all = append(all, volume{MountPath: dir, ReadOnly: c.name != etcd.name})
	}
	for _, v := range all {
		if strings.HasPrefix(path.Join("/", file)+"/", path.Join("/", v.MountPath)+"/") && len(v.MountPath) > len(found.MountPath) {
			found, ok = v, true
		}
	}
	return found, ok
}
