package status

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/report/status/read"
	"github.com/ha-install/ha-install/provision/report/versions"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/release"
	"github.com/ha-install/ha-install/provision/software/upstream"
)

// versionsBudget bounds the queries to connected hosts. Programs start slowly on a busy host.
const versionsBudget = 10 * time.Second

// VersionsSchema is the version of the JSON form of Versions. It increases when a field
// changes meaning or is removed, not when one is added.
const VersionsSchema = 1

// VersionState compares a cluster's versions with the target version.
type VersionState string

// The states of a cluster's versions.
const (
	VersionsNone    VersionState = "none"    // there is no control plane on the hosts
	VersionsCurrent VersionState = "current" // everything is at the target version
	VersionsDue     VersionState = "due"     // an upgrade to the target is allowed
	VersionsMixed   VersionState = "mixed"   // an upgrade to the target was interrupted
	VersionsRefused VersionState = "refused" // an upgrade to the target is not allowed
	VersionsUnknown VersionState = "unknown" // some versions could not be read
)

// Versions lists the installed versions of every host and the target versions.
type Versions struct {
	Schema   int               `json:"schema"`
	Cluster  string            `json:"cluster"`
	Took     units.Seconds     `json:"tookSeconds"` // connecting included
	State    VersionState      `json:"state"`
	Summary  string            `json:"summary"`            // a sentence
	Next     string            `json:"next,omitempty"`     // the verb to run next: "upgrade", "apply"
	Problems []release.Problem `json:"problems,omitempty"` // why it is refused
	Warnings []string          `json:"warnings,omitempty"` // of versions that are known to lose data
	Offer    VersionTarget     `json:"offer"`
	Hosts    []HostVersions    `json:"hosts"`
	// Upstream is asked only if the software comes from there.
	Upstream    []upstream.Release `json:"upstream,omitempty"`
	UpstreamErr string             `json:"upstreamError,omitempty"`

	down []error
}

// VersionTarget holds the target versions.
type VersionTarget struct {
	Kubernetes string `json:"kubernetes"` // of the inventory, and of its bundle
	Bundle     bool   `json:"bundle"`     // false: only the Kubernetes version is known
	versions.Set
	Err string `json:"error,omitempty"` // why the bundle cannot be read
}

// HostVersions is what one host has.
type HostVersions struct {
	Name     string         `json:"name"`
	Role     inventory.Role `json:"role"`
	Balances bool           `json:"balances,omitempty"` // it should run haproxy and keepalived
	// LocalBalancer means that it should run a haproxy for itself.
	LocalBalancer bool   `json:"localBalancer,omitempty"`
	SSH           string `json:"ssh"` // "ok", or why nothing is known
	versions.Set
	Node string `json:"node,omitempty"` // the kubelet version that the Node reports
}

// Err returns a *session.UnreachableError unless every host answered.
func (v Versions) Err() error {
	if err := phase.Join(v.down...); err != nil {
		return &session.UnreachableError{Err: err}
	}
	return nil
}

// CollectVersions queries all hosts in parallel and changes nothing. It never fails:
// missing answers are part of the result.
func CollectVersions(ctx context.Context, s *session.Session) Versions {
	began := s.RoundStart()
	v := Versions{
		Schema:  VersionsSchema,
		Cluster: s.Cluster.Metadata.Name,
		Offer:   targetVersions(s),
		Hosts:   make([]HostVersions, len(s.Cluster.Spec.Hosts)),
	}
	asked, cancel := context.WithDeadline(ctx, s.RoundDeadline(began, versionsBudget))
	defer cancel()
	down := make([]error, len(v.Hosts))
	ready := make(chan *kube.Client, len(v.Hosts))
	var wg, apis sync.WaitGroup
	for i, ih := range s.Cluster.Spec.Hosts {
		h := &v.Hosts[i]
		*h = HostVersions{Name: ih.Name, Role: ih.Role, Balances: s.Cluster.Balances(ih), LocalBalancer: s.Cluster.HasLocalBalancer(ih), SSH: facts.OK}
		wg.Go(func() {
			if down[i] = collectHostVersions(asked, s, ih, h); down[i] != nil {
				h.SSH = facts.StatusText(down[i])
			}
		})
		if ih.Role == inventory.RoleControlPlane {
			apis.Go(func() { read.APIServerStatus(asked, s, ih, ready) })
		}
	}
	wg.Go(func() {
		apis.Wait()
		close(ready)
	})
	if s.Cluster.Spec.Software.Source == inventory.SourceUpstream {
		wg.Go(func() { v.Upstream, v.UpstreamErr = upstreamReleases(asked, s) })
	}
	nodes := nodeVersions(asked, ready)
	wg.Wait()
	for i := range v.Hosts {
		v.Hosts[i].Node = nodes[v.Hosts[i].Name]
	}
	v.down = session.MergeBastionErrors(down)
	v.Conclude()
	v.judgeEtcd(versions.EtcdSourceOf(s.Cluster))
	v.Took = units.Seconds(time.Since(began).Round(time.Millisecond))
	return v
}

func upstreamReleases(ctx context.Context, s *session.Session) (list []upstream.Release, problem string) {
	fetcher, err := inputs.Upstream(s)
	if err == nil {
		list, err = fetcher.Releases(ctx)
	}
	if err != nil {
		return nil, err.Error()
	}
	return list, ""
}

// targetVersions returns the versions that the inventory or its bundle would install.
func targetVersions(s *session.Session) VersionTarget {
	o := VersionTarget{Kubernetes: s.Cluster.Spec.Kubernetes.Version}
	b, err := inputs.OpenBundle(s)
	switch {
	case err != nil:
		o.Err = err.Error()
	case b != nil:
		b.Narrow("") // all architectures have the same releases
		o.Bundle, o.Set = true, versions.Offered(b.Manifest())
		b.Close()
	}
	return o
}

func collectHostVersions(ctx context.Context, s *session.Session, ih inventory.Host, into *HostVersions) error {
	h, err := s.Host(ih.Name)
	if err != nil {
		return err
	}
	var programs []string
	if ih.Role != inventory.RoleLoadBalancer {
		programs = append(programs, versions.OfNodes...)
	}
	if into.Balances {
		programs = append(programs, versions.OfBalancers...)
	} else if into.LocalBalancer { // any keepalived is somebody else's
		programs = append(programs, "haproxy")
	}
	into.Set, err = versions.Ask(ctx, h, programs)
	return failure.OnHost(ih.Name, err)
}

// nodeVersions returns the kubelet versions by Node from the first API server that
// answers, or nil.
func nodeVersions(ctx context.Context, ready <-chan *kube.Client) map[string]string {
	for client := range ready {
		list, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
		if err != nil {
			continue
		}
		kubelets := map[string]string{}
		for _, n := range list.Items {
			kubelets[n.Name] = n.Status.NodeInfo.KubeletVersion
		}
		return kubelets
	}
	return nil
}

// Conclude sets the state by the rules of package release. The control plane pods, the
// kubelet binary and the running kubelet must all have the same version.
func (v *Versions) Conclude() {
	c := newVersionCensus(v.Hosts)
	v.State, v.Summary, v.Next, v.Problems = VersionsUnknown, "", "", nil
	to, err := release.Parse(v.Offer.Kubernetes)
	if err != nil {
		c.unparsable = append(c.unparsable, "the inventory's version: "+err.Error())
	}
	brings := "the inventory wants " + v.Offer.Kubernetes
	if v.Offer.Bundle {
		brings = "the bundle brings " + v.Offer.Kubernetes
	}
	has := slices.SortedFunc(maps.Keys(c.on), release.Version.Compare)
	switch {
	case len(c.unparsable) > 0:
		v.Summary = strings.Join(c.unparsable, "; ")
	case len(c.apiServers) == 0 && len(c.unreachable) > 0:
		v.Summary = "no control plane was seen; " + brings
	case len(c.apiServers) == 0:
		v.State, v.Next, v.Summary = VersionsNone, "apply", "there is no control plane on the hosts; "+brings
	case len(has) == 1 && has[0] == to && len(c.unreachable) > 0:
		v.Summary = c.where(has) + "; " + brings
	case len(has) == 1 && has[0] == to:
		v.State, v.Summary = VersionsCurrent, c.where(has)+", and "+brings+nothingToUpgrade
	default:
		v.Summary = c.where(has) + "; " + brings
		v.Problems = release.Skew(c.apiServers, c.kubelets, to)
		switch {
		case len(v.Problems) > 0:
			v.State = VersionsRefused
			v.Summary += ", which is refused: " + v.Problems[0].What + ": " + v.Problems[0].Why
		case !slices.Contains(has, to):
			v.State, v.Next = VersionsDue, "upgrade"
		default:
			v.State, v.Next = VersionsMixed, "upgrade"
			v.Summary = fmt.Sprintf("%s: an upgrade to %s was interrupted", c.where(has), to)
		}
	}
	if len(c.unreachable) > 0 {
		v.Summary += "; not seen: " + strings.Join(c.unreachable, ", ")
	}
}

// judgeEtcd warns of an etcd that can lose data. An upgrade is due if it would replace that etcd.
func (v *Versions) judgeEtcd(source versions.EtcdSource) {
	offered, err := release.ParseEtcd(v.Offer.Pods["etcd"])
	if _, loses := release.EtcdFix(offered); source == versions.EtcdByBundle && err == nil && !loses {
		source = versions.EtcdByUpgrade
	}
	running := map[string]string{}
	for _, h := range v.Hosts {
		running[h.Name] = h.Pods["etcd"]
	}
	v.Warnings = source.Warnings(running)
	if len(v.Warnings) > 0 && v.State == VersionsCurrent && source == versions.EtcdByUpgrade {
		v.State, v.Next = VersionsDue, "upgrade"
		v.Summary = strings.TrimSuffix(v.Summary, nothingToUpgrade) + ", with a newer etcd"
	}
}

const nothingToUpgrade = ": nothing to upgrade"

// versionCensus records which hosts have which Kubernetes version.
type versionCensus struct {
	on          map[release.Version][]string // hosts by version, in their order; one may have several
	apiServers  []release.Version
	kubelets    map[string]release.Version // running, or else installed
	unparsable  []string                   // one message per unparsable version
	unreachable []string                   // nodes that did not answer
}

func newVersionCensus(hosts []HostVersions) versionCensus {
	c := versionCensus{on: map[release.Version][]string{}, kubelets: map[string]release.Version{}}
	for _, h := range hosts {
		if h.Role == inventory.RoleLoadBalancer {
			continue
		}
		if h.SSH != facts.OK {
			c.unreachable = append(c.unreachable, h.Name)
		}
		for _, name := range versions.Components {
			if name == "etcd" { // has versions of its own
				continue
			}
			if at, there := c.count(h.Name, name, h.Pods[name]); there && name == "kube-apiserver" {
				c.apiServers = append(c.apiServers, at)
			}
		}
		for _, text := range []string{h.Programs["kubelet"], h.Node} { // the one that runs counts
			if at, there := c.count(h.Name, "kubelet", text); there {
				c.kubelets[h.Name] = at
			}
		}
	}
	return c
}

// count records one of a host's versions. It returns false if text is empty or invalid.
func (c *versionCensus) count(host, what, text string) (release.Version, bool) {
	if text == "" {
		return release.Version{}, false
	}
	at, err := release.Parse(text)
	if err != nil {
		c.unparsable = append(c.unparsable, fmt.Sprintf("%s: %s: %s", host, what, err))
		return at, false
	}
	if !slices.Contains(c.on[at], host) {
		c.on[at] = append(c.on[at], host)
	}
	return at, true
}

// where reads "v1.35.4 on cp-2, cp-3; v1.36.3 on cp-1".
func (c versionCensus) where(has []release.Version) string {
	parts := make([]string, 0, len(has))
	for _, at := range has {
		parts = append(parts, fmt.Sprintf("%s on %s", at, strings.Join(c.on[at], ", ")))
	}
	return strings.Join(parts, "; ")
}
