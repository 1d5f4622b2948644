package provision

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/hostfiles"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// hostFacts is what a host's disk says about the cluster, read before
// anything is decided.
type hostFacts struct {
	marker  marker
	etcd    bool   // an etcd manifest or data directory
	node    bool   // a kubelet was configured: the host is, or was, a Node
	version string // of the API server's manifest; "" for none
	// unreadable is the error from parsing that manifest.
	unreadable error
	// exchanging is set if an upgrade of this host started and did not finish.
	exchanging bool
	// balances is set if keepalived is configured, so the host holds the VIP or can take it.
	balances bool
	routerID int // the VRRP router ID in that configuration
	// foreignVRRP is set if ha-install did not write that configuration.
	foreignVRRP bool
	// holdsVIP is read only when the set of balancers or the router ID changes.
	holdsVIP bool
}

// beginning is where a run of apply starts from.
type beginning struct {
	// established is set if the cluster has been up. Every master then joins it or has joined.
	established bool
	// first is the master that bootstraps the cluster; unused once it is established.
	first inventory.Host
	// exists is set if kubeadm init has started on first.
	exists bool
}

// ConflictError reports that the inventory conflicts with the cluster on the hosts.
type ConflictError struct{ What, Why, Run string }

func (e *ConflictError) Error() string {
	return e.What + "\nwhy: " + e.Why + "\nrun: " + e.Run
}

// findFirst reads all hosts and decides where to begin.
func (a *apply) findFirst(ctx context.Context) error {
	if err := a.Survey(ctx); err != nil {
		return err
	}
	if err := sameVersion(a.Cluster, a.facts); err != nil {
		return err
	}
	return a.asBegun(ctx)
}

// Survey reads every host and stores the facts and the starting point in the kit.
func (a *apply) Survey(ctx context.Context) (err error) {
	if a.facts, err = a.survey(ctx); err != nil {
		return err
	}
	a.beginning, err = decideBeginning(a.Cluster, a.facts)
	return err
}

func (a *apply) survey(ctx context.Context) (map[string]hostFacts, error) {
	var mu sync.Mutex
	facts := map[string]hostFacts{}
	err := a.onAll(ctx, a.Cluster.Spec.Hosts, func(ctx context.Context, ih inventory.Host, h host.Host) error {
		f, err := readFacts(ctx, h)
		if f.foreignVRRP && !a.Cluster.Balances(ih) { // for example an ingress's keepalived: leave it alone
			f.balances = false
		}
		if err == nil && f.balances && !a.Cluster.Balances(ih) && a.Cluster.Spec.LoadBalancer.VIP != "" {
			f.holdsVIP, err = holds(ctx, h, a.Cluster.Spec.LoadBalancer.VIP)
		}
		mu.Lock()
		defer mu.Unlock()
		facts[ih.Name] = f
		return err
	})
	if all := announcers(a.Cluster, facts); err == nil && len(misnumbered(a.Cluster, facts, all)) > 0 {
		err = a.onAll(ctx, all, func(ctx context.Context, ih inventory.Host, h host.Host) error {
			held, err := holds(ctx, h, a.Cluster.Spec.LoadBalancer.VIP)
			mu.Lock()
			defer mu.Unlock()
			f := facts[ih.Name]
			f.holdsVIP = held
			facts[ih.Name] = f
			return err
		})
	}
	return facts, err
}

func readFacts(ctx context.Context, h host.Reader) (hostFacts, error) {
	var f hostFacts
	var err error
	if f.marker, err = readMarker(ctx, h); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return f, err
	}
	seen, err := h.Stat(ctx, etcdManifest, etcdMember, kube.KubeletConfig, apiServerManifest, templates.KeepalivedPath, owedUpgrade)
	if err != nil {
		return f, err
	}
	_, manifest := seen[etcdManifest]
	_, data := seen[etcdMember]
	_, f.node = seen[kube.KubeletConfig]
	_, f.exchanging = seen[owedUpgrade]
	_, f.balances = seen[templates.KeepalivedPath]
	f.etcd = manifest || data
	if f.balances {
		config, err := h.ReadFile(ctx, templates.KeepalivedPath)
		if err != nil {
			return f, err
		}
		f.routerID, f.foreignVRRP = routerIDIn(config), !hostfiles.HasHeader(config)
	}
	if _, ok := seen[apiServerManifest]; ok {
		pod, err := h.ReadFile(ctx, apiServerManifest)
		if err != nil {
			return f, err
		}
		f.version, f.unreadable = imageVersion(apiServerManifest, pod)
	}
	return f, nil
}

// imageVersion is the tag of a static pod's image.
func imageVersion(path string, manifest []byte) (string, error) {
	var pod corev1.Pod
	if err := yaml.Unmarshal(manifest, &pod); err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	if len(pod.Spec.Containers) != 1 {
		return "", fmt.Errorf("%s: %d containers, want one", path, len(pod.Spec.Containers))
	}
	image := pod.Spec.Containers[0].Image
	return image[strings.LastIndex(image, ":")+1:], nil
}

// decideBeginning rejects an inventory that contradicts its hosts, and finds the master
// that has the cluster or will bootstrap it.
func decideBeginning(c *inventory.Cluster, facts map[string]hostFacts) (beginning, error) {
	b := beginning{first: c.ControlPlanes()[0]}
	if err := oneCA(c, facts); err != nil {
		return b, err
	}
	for _, h := range c.ControlPlanes() {
		f := facts[h.Name]
		b.established = b.established || f.marker.Established
		if f.etcd && !b.exists {
			b.first, b.exists = h, true
		}
	}
	if err := sameBalancers(c, facts, b); err != nil {
		return b, err
	}
	return b, noOrphans(c, facts, b)
}

// sameVersion rejects a version change, and a cluster whose upgrade was interrupted.
func sameVersion(c *inventory.Cluster, facts map[string]hostFacts) error {
	for _, h := range c.Nodes() {
		if facts[h.Name].exchanging {
			return &ConflictError{
				What: "an upgrade of " + h.Name + " was interrupted",
				Why:  "its components may have mixed versions or be down",
				Run:  "ha-install upgrade INVENTORY, with the inventory of that upgrade: it resumes with " + h.Name,
			}
		}
	}
	for _, h := range c.ControlPlanes() {
		if err := facts[h.Name].unreadable; err != nil {
			return onHost(h.Name, err)
		}
		if v := facts[h.Name].version; v != "" && v != c.Spec.Kubernetes.Version {
			return &ConflictError{
				What: fmt.Sprintf("%s runs Kubernetes %s, the inventory wants %s", h.Name, v, c.Spec.Kubernetes.Version),
				Why:  "apply does not change the version of a running cluster: an upgrade must follow a specific order",
				Run:  "ha-install upgrade INVENTORY; or set spec.kubernetes.version to " + v + " to keep the running version",
			}
		}
	}
	return nil
}

// sameBalancers rejects a balancer change that apply cannot make. apply must reach the
// current VIP holder, because no other host may take the VIP meanwhile.
func sameBalancers(c *inventory.Cluster, facts map[string]hostFacts, b beginning) error {
	held := false // by one of the inventory's balancers
	for _, h := range c.Balancers() {
		held = held || facts[h.Name].balances
	}
	left := leaving(c, facts)
	refusal := &ConflictError{What: fmt.Sprintf("the inventory wants spec.loadBalancer.mode %s, the cluster has another one", c.Spec.LoadBalancer.Mode)}
	switch {
	case c.Spec.LoadBalancer.Mode == inventory.BalancerExternal && len(left) > 0:
		refusal.Why = fmt.Sprintf("%s run HAProxy and keepalived and would keep the endpoint's address", strings.Join(namesOf(left), ", "))
		refusal.Run = "set spec.loadBalancer back to the value that the cluster was created with"
		return refusal
	case b.established && c.Spec.LoadBalancer.Mode == inventory.BalancerMasters && !held && len(left) == 0:
		refusal.Why = "no host of the inventory has keepalived: the holder of " + c.Spec.LoadBalancer.VIP + " is elsewhere and would keep it"
		refusal.Run = "leave the hosts with role load-balancer in the inventory until apply has removed their balancers"
		return refusal
	}
	return nil
}

// leaving returns the hosts that run a balancer but no longer should, the VIP holder last.
func leaving(c *inventory.Cluster, facts map[string]hostFacts) []inventory.Host {
	var left, holders []inventory.Host
	for _, h := range c.Spec.Hosts {
		switch f := facts[h.Name]; {
		case !f.balances || f.marker.Cluster != c.Metadata.Name || c.Balances(h):
		case f.holdsVIP:
			holders = append(holders, h)
		default:
			left = append(left, h)
		}
	}
	return append(left, holders...)
}

func namesOf(hosts []inventory.Host) []string {
	var names []string
	for _, h := range hosts {
		names = append(names, h.Name)
	}
	return names
}

// oneCA rejects hosts that are marked with the same cluster name but different CAs.
func oneCA(c *inventory.Cluster, facts map[string]hostFacts) error {
	sum, at := "", ""
	for _, h := range c.Spec.Hosts {
		m := facts[h.Name].marker
		if m.Cluster != c.Metadata.Name || m.CASHA256 == "" {
			continue
		}
		if sum != "" && m.CASHA256 != sum {
			return &ConflictError{
				What: fmt.Sprintf("%s and %s belong to two different clusters named %s", at, h.Name, c.Metadata.Name),
				Why:  fmt.Sprintf("their CA sets are %.12s and %.12s", sum, m.CASHA256),
				Run:  "check the hosts' addresses, and list only hosts of one cluster in the inventory",
			}
		}
		sum, at = m.CASHA256, h.Name
	}
	return nil
}

// noOrphans refuses to create a cluster if workers or balancers already belong to one
// whose masters are not in the inventory.
func noOrphans(c *inventory.Cluster, facts map[string]hostFacts, b beginning) error {
	if b.established || b.exists {
		return nil
	}
	for _, h := range c.ControlPlanes() {
		if facts[h.Name].marker.CASHA256 != "" {
			return nil // a run was interrupted before init
		}
	}
	var orphans []string
	for _, h := range c.Spec.Hosts {
		if f := facts[h.Name]; f.marker.Cluster == c.Metadata.Name && (f.marker.CASHA256 != "" || f.node) {
			orphans = append(orphans, h.Name)
		}
	}
	if len(orphans) == 0 {
		return nil
	}
	return &ConflictError{
		What: fmt.Sprintf("%s belong to a cluster %s already, but no master of the inventory does", strings.Join(orphans, ", "), c.Metadata.Name),
		Why:  "making a new cluster would take their balancers and workers away from the running one",
		Run:  "put the cluster's masters into the inventory, as in its old inventory, or use other hosts. If that cluster is gone for good, reinstall these hosts",
	}
}

// agree checks an established cluster before any change. It must be healthy, its members
// must be on inventory hosts, and its immutable settings must match the inventory.
func (a *apply) agree() phase.Phase {
	p := phase.Phase{Name: "agree", Gate: []phase.Check{
		a.quorumWithin("before any change"),
		a.stillMembers(),
		{Name: "the cluster's settings", Run: func(ctx context.Context) error {
			client, err := a.anyAPI(ctx)
			if err != nil {
				return err
			}
			if err := a.refuseRenamed(ctx, client); err != nil {
				return err
			}
			cm, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, configMap, metav1.GetOptions{})
			if err != nil {
				return err
			}
			wanted, err := kubeadm.ClusterConfiguration(a.Cluster, true)
			if err != nil {
				return phase.Final(err)
			}
			if err := sameSettings([]byte(cm.Data[configMapKey]), wanted); err != nil {
				return phase.Final(err)
			}
			return a.tellUnmet(ctx, client)
		}},
	}}
	if _, bare := a.divide(a.Cluster.Nodes()); len(bare) > 0 {
		p.Gate = append(p.Gate, a.ledBeforeJoin())
		if a.external() {
			p.Gate = append(p.Gate, a.balancerFit())
		}
	}
	return p
}

// takeover is how long a component may take to replace a dead leader. The lease lasts 15 s.
const takeover = 25 * time.Second

// ledBeforeJoin blocks joins while all controller-managers or all schedulers are down,
// because nothing would approve the new Nodes.
func (a *apply) ledBeforeJoin() phase.Check {
	led := a.leaders()
	return phase.Check{Name: led.Name, Run: func(ctx context.Context) error {
		waiting, cancel := context.WithTimeout(ctx, takeover)
		defer cancel()
		if err := phase.Wait(waiting, led); err != nil {
			return phase.Final(&UnledError{err})
		}
		return nil
	}}
}

// UnledError reports that every controller-manager or every scheduler is down.
type UnledError struct{ Err error }

func (e *UnledError) Error() string {
	return "no host can join: a component of the control plane runs on no master\nwhy: " + e.Err.Error() +
		"\nrun: ha-install status INVENTORY, which shows the component on each master"
}

func (e *UnledError) Unwrap() error { return e.Err }

// fixedField names a setting in a ClusterConfiguration and in an inventory.
type fixedField struct{ field, inventory string }

// fixed are the settings of a cluster that every certificate, kubeconfig and
// Service in it depends on.
var fixed = []fixedField{
	{"controlPlaneEndpoint", "spec.endpoint"},
	{"networking.podSubnet", "spec.network.podCIDR"},
	{"networking.serviceSubnet", "spec.network.serviceCIDR"},
	{"networking.dnsDomain", "spec.network.dnsDomain"},
}

// sameSettings compares the immutable fields of two ClusterConfiguration documents. It
// reports all differences in one error.
func sameSettings(running, wanted []byte) error {
	differ, err := differentSettings(running, wanted, fixed)
	if err != nil || len(differ) == 0 {
		return err
	}
	return &ConflictError{
		What: "the inventory changes what a running cluster cannot change",
		Why:  strings.Join(differ, "\n     "),
		Run:  "set these fields back to what the cluster has",
	}
}

// differentSettings says in which of the fields two ClusterConfigurations differ.
func differentSettings(running, wanted []byte, fields []fixedField) (differ []string, err error) {
	var r, w map[string]any
	if err := yaml.Unmarshal(running, &r); err != nil {
		return nil, fmt.Errorf("ConfigMap %s: %w", configMap, err)
	}
	if err := yaml.Unmarshal(wanted, &w); err != nil {
		return nil, err
	}
	for _, f := range fields {
		if is, want := setting(r, f.field), setting(w, f.field); is != want {
			differ = append(differ, fmt.Sprintf("%s: the cluster has %s, the inventory wants %s", f.inventory, is, want))
		}
	}
	return differ, nil
}

func setting(m map[string]any, path string) string {
	keys := strings.Split(path, ".")
	for _, key := range keys[:len(keys)-1] {
		m, _ = m[key].(map[string]any)
	}
	s, _ := m[keys[len(keys)-1]].(string)
	return s
}
