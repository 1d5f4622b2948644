package settings

import (
	"cmp"
	"fmt"
	"net"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	utilnet "k8s.io/apimachinery/pkg/util/net"
	cliflag "k8s.io/component-base/cli/flag"

	"github.com/ha-install/ha-install/inventory"
)

// kinds parse values as the programs' flag libraries do.
var kinds = map[string]struct {
	want  string
	valid func(string) bool
}{
	"bool":      {`"true" or "false"`, parses(strconv.ParseBool)},
	"duration":  {"a duration in h, m or s, such as 90s", parses(time.ParseDuration)},
	"int":       {"a whole number without a unit", parses(func(s string) (int64, error) { return strconv.ParseInt(s, 0, 64) })},
	"float":     {"a number", parses(func(s string) (float64, error) { return strconv.ParseFloat(s, 64) })},
	"portRange": {"a range such as 30000-32767", parses(utilnet.ParsePortRange)},
	"ip":        {"an IP address", func(s string) bool { return s == "" || net.ParseIP(strings.TrimSpace(s)) != nil }},
}

func parses[T any](parse func(string) (T, error)) func(string) bool {
	return func(s string) bool { _, err := parse(s); return err == nil }
}

// successors say what replaces flags that older guides still set.
var successors = map[string]string{
	"insecure-port":                         "remove it: the insecure port no longer exists",
	"insecure-bind-address":                 "remove it: the insecure port no longer exists",
	"port":                                  "remove it: the insecure port no longer exists",
	"address":                               "write bind-address",
	"kubelet-https":                         "remove it: kubelets are always reached by HTTPS",
	"cloud-provider":                        "remove it: only the controller manager and kubelets take it",
	"cloud-config":                          "give it to the cloud's own controller manager",
	"pod-eviction-timeout":                  "set default-unreachable-toleration-seconds of the API server",
	"experimental-cluster-signing-duration": "write cluster-signing-duration",
}

// inputFile matches the flags that name a file which the program reads at its start.
var inputFile = regexp.MustCompile(`(file|config|^kubelet-(certificate-authority|client-certificate|client-key))$`)

// NamesFile reports whether a flag's value is a file that its program needs to start.
func NamesFile(arg inventory.Arg) bool {
	name := strings.ReplaceAll(arg.Name, "_", "-")
	return inputFile.MatchString(name) && name != "runtime-config" && name != "cloud-config" && arg.Value != "" // nothing reads the latter
}

// commonFlags checks the name and the value of each flag. Values are not quoted: some are secret.
func commonFlags(c *component) {
	for _, arg := range c.args {
		kind, known := c.flags[arg.Name]
		name, _, joined := strings.Cut(arg.Name, "=")
		switch {
		case arg.Name == "" || arg.Name[0] == '-': // kubeadm and the inventory report these
		case joined:
			c.refuse(arg.Name, "the name holds a value", "write name: "+name+", and the rest as its value")
		case c.flags != nil && !known:
			c.refuse(name, fmt.Sprintf("%s of Kubernetes 1.%d has no flag %q, and does not start with it", c.name, c.release.Minor(), name),
				cmp.Or(successors[name], "check its spelling, or remove it"))
		case kinds[kind].valid != nil && !kinds[kind].valid(arg.Value):
			c.refuse(name, c.name+" cannot parse the value of "+name, "want "+kinds[kind].want)
		case NamesFile(arg):
			c.mounted(arg)
		}
	}
}

// mounted refuses a file that is not in the program's container.
func (c *component) mounted(arg inventory.Arg) {
	_, ok := c.volumeOf(arg.Value)
	switch {
	case ok:
	case arg.Name == "oidc-ca-file" && c.value("authentication-config") != "": // loginFlags reports it
	case !slices.Contains(c.written, arg):
		c.refuseAt(clusterField+"."+c.field+".extraVolumes", "this removes the volume with the installer's own files", "remove an empty list, and give your volumes other names")
	case c.name == etcd.name:
		c.refuse(arg.Name, "the file of "+arg.Name+" is not in etcd's container", "put it in "+c.mounts[0])
	default:
		file := path.Join("/", arg.Value)
		c.refuse(arg.Name, fmt.Sprintf("%s is not in the container of %s", file, c.name),
			"list it in spec.masterFiles, and write "+inventory.MasterFilesDir+"/"+path.Base(file)+" here")
	}
}

// servingFlags are those that all of Kubernetes' servers have.
func servingFlags(c *component) {
	c.oneOf("logging-format", "text", "json")
	c.oneOf("tls-min-version", cliflag.TLSPossibleVersions()...)
	suites := c.list("tls-cipher-suites")
	if _, err := cliflag.TLSCipherSuites(suites); err != nil {
		c.refuse("tls-cipher-suites", err.Error(), cipherHint)
	} else if c.value("tls-min-version") != "VersionTLS13" && (!c.has("disable-http2-serving") || c.off("disable-http2-serving")) {
		c.servesHTTP2("tls-cipher-suites")
	}
	if ip := net.ParseIP(c.value("bind-address")); ip != nil && !ip.IsUnspecified() {
		switch {
		case ip.IsLoopback() && c.name == apiServer.name:
			c.refuse("bind-address", "no other host could reach the API server", "remove it")
		case !ip.IsLoopback() && len(c.cluster.ControlPlanes()) > 1:
			c.refuse("bind-address", "every control plane node gets this flag, and only one can have this address", "write 0.0.0.0, or remove it")
		}
	}
	for _, pair := range c.list("feature-gates") {
		name, value, _ := strings.Cut(pair, "=")
		name = strings.TrimSpace(name[strings.Index(name, ":")+1:])
		if on, err := strconv.ParseBool(strings.TrimSpace(value)); err != nil {
			c.refuse("feature-gates", fmt.Sprintf("the feature gate %q is neither true nor false", name), "write NAME=true,OTHER=false")
		} else if !c.has("emulated-version") { // which has its own gates
			c.gate(c.at("feature-gates"), name, on)
		}
	}
}

const (
	http2Cipher = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"
	cipherHint  = "want names such as " + http2Cipher + ", without spaces"
)

// servesHTTP2 refuses cipher suites that http2.ConfigureServer refuses.
func (c *component) servesHTTP2(flag string) {
	if suites := c.list(flag); len(suites) > 0 && !slices.Contains(suites, http2Cipher) && !slices.Contains(suites, "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256") {
		c.refuse(flag, c.name+" does not start without the cipher suite that HTTP/2 requires", "add "+http2Cipher)
	}
}

// electedFlags are those of the controller manager and the scheduler.
func electedFlags(c *component) {
	if c.has("secure-port") && c.value("secure-port") != c.port {
		c.warn("secure-port", "the status command asks "+c.name+" at port "+c.port+", and will report it as down", "remove it")
	}
	if c.off("leader-elect") {
		if len(c.cluster.ControlPlanes()) > 1 {
			c.warn("leader-elect", "every "+c.name+" will act at the same time", "remove it")
		}
		return
	}
	c.oneOf("leader-elect-resource-lock", "leases")
	const lease, renew, retry = "leader-elect-lease-duration", "leader-elect-renew-deadline", "leader-elect-retry-period"
	deadline := c.duration(renew, 10*time.Second)
	if !c.has("config") && (c.duration(lease, 15*time.Second) <= deadline || deadline <= c.duration(retry, 2*time.Second)*6/5) {
		flags := []string{renew, lease, retry}
		c.refuse(flags[slices.IndexFunc(flags, c.has)], c.name+" does not start with these election times",
			"want "+lease+" (default 15s) above "+renew+" (10s), and that above 1.2 times "+retry+" (2s)")
	}
}

func controllerManagerFlags(c *component) {
	c.oneOf("cloud-provider", "external")
	if cni := c.cluster.Spec.Network.CNI; c.off("allocate-node-cidrs") && cni.Managed() {
		c.warn("allocate-node-cidrs", string(cni.Plugin)+" does not start on a new node unless another controller gives the node a pod CIDR", "remove it")
	}
}
