package provision

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/hashicorp/go-multierror"
	utilerrors "k8s.io/apimachinery/pkg/util/errors"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/bundle"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/netpolicy"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/pki"
	"github.com/ha-install/ha-install/provision/preflight"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// Preflight checks, read-only, that all hosts can run the cluster. software may be nil.
func Preflight(ctx context.Context, s *Site, software *bundle.Bundle) preflight.Report {
	return s.preflight(ctx, software, false, preflight.Options{ListenAlways: true, Balancers: true})
}

// preflight completes options from the session and the bundle, and runs the checks. Its
// only write is a short probe of etcd's disk, if probeDisks is set.
func (s *Site) preflight(ctx context.Context, software *bundle.Bundle, probeDisks bool, options preflight.Options) preflight.Report {
	readers := map[string]host.Reader{}
	for _, ih := range s.Cluster.Spec.Hosts {
		if h, err := s.host(ih.Name); err == nil {
			readers[ih.Name] = h
		}
	}
	options.ConnectErrors, options.CAFingerprint = s.Down(), s.runningCA(ctx)
	if software != nil {
		options.Arch = software.Manifest().Arch
		options.Debs = slices.ContainsFunc(software.Manifest().Items, func(i bundle.Item) bool { return i.Kind == bundle.KindPackage })
		options.Distributions = software.Manifest().Distributions()
	}
	if s.Cluster.Spec.Software.Source == inventory.SourceInstalled {
		options.Software = s.installedSoftware
	}
	cni := s.Cluster.Spec.Network.CNI
	options.NetworkPolicy = netpolicy.Decide(cni, netpolicy.State{New: options.CAFingerprint == "", Image: netpolicy.Image(cni, software)}) == netpolicy.Install
	if probeDisks {
		options.DiskProbe = func(ctx context.Context, name string, cmd host.Command) ([]byte, error) {
			h, err := s.host(name)
			if err != nil {
				return nil, err
			}
			return h.Run(ctx, cmd)
		}
	}
	return preflight.Run(ctx, s.Cluster, readers, options)
}

// runningCA returns the CA fingerprint of the running cluster, or "" if there is none. It
// distinguishes this cluster's hosts from those of an earlier one with the same name.
func (s *Site) runningCA(ctx context.Context) string {
	for _, ih := range s.Cluster.ControlPlanes() {
		h, err := s.host(ih.Name)
		if err != nil {
			continue
		}
		if seen, err := h.Stat(ctx, etcdMember); err != nil || len(seen) == 0 {
			continue
		}
		if m, err := readMarker(ctx, h); err != nil || m.Cluster != s.Cluster.Metadata.Name {
			continue
		}
		if pem, err := h.ReadFile(ctx, path.Join(kube.PKIDir, pki.CACert)); err == nil {
			return preflight.Fingerprint(pem)
		}
	}
	return ""
}

// preflight is the first phase. It reports the findings of all hosts before any change.
func (a *apply) preflight() phase.Phase { return a.preflightWith(preflight.Options{Balancers: true}) }

// preflight of an upgrade accepts any balancer configuration: it writes none.
func (u *upgrade) preflight() phase.Phase { return u.preflightWith(preflight.Options{}) }

func (a *apply) preflightWith(options preflight.Options) phase.Phase {
	return phase.Phase{
		Name: "preflight",
		Gate: []phase.Check{{Name: "preflight", Run: func(ctx context.Context) error {
			report := a.Site.preflight(ctx, a.bundle, !a.Planning(), options)
			var table strings.Builder
			if err := report.Render(&table); err != nil {
				return phase.Final(err)
			}
			phase.TellData(ctx, table.String(), phase.Data{"preflight": report})
			return phase.Final(report.Err())
		}}},
	}
}

// Render runs kubeadm's validation on the documents rendered from the inventory.
// Site.Files checks the files that the inventory names.
func (s *Site) Render() error {
	if err := s.Fields(); err != nil {
		return err
	}
	if err := kubeadm.Validate(s.Cluster); err != nil {
		return placed(s.Cluster, err)
	}
	return nil
}

// Fields checks the names and types of raw fields, and rejects unsupported settings. It
// works even if the inventory has other errors.
func (s *Site) Fields() error {
	var all []error
	if err := s.unsupported(); err != nil {
		all = append(all, err)
	}
	if err := kubeadm.CheckFields(s.Cluster); err != nil {
		all = append(all, placed(s.Cluster, err))
	}
	return phase.Join(append(all, s.refusedSettings())...)
}

// unsupported rejects valid settings that the workflows do not support yet, or that
// collide with a service we run.
func (s *Site) unsupported() error {
	var issues []inventory.Issue
	for i, h := range s.Cluster.Spec.Hosts {
		if h.IP().Is6() {
			field := fmt.Sprintf("spec.hosts[%d].address", i)
			issues = append(issues, s.Cluster.Issue(field, "IPv6 hosts are not supported yet", "give an IPv4 address (internalAddress)"))
		}
	}
	for _, at := range []struct{ field, address string }{{"spec.endpoint.host", s.Cluster.Spec.Endpoint.Host}, {"spec.loadBalancer.vip", s.Cluster.Spec.LoadBalancer.VIP}} {
		if ip, err := netip.ParseAddr(at.address); err == nil && ip.Is6() {
			issues = append(issues, s.Cluster.Issue(at.field, "IPv6 is not supported yet", "give an IPv4 address"))
			break // the VIP defaults to the endpoint host; report it once
		}
	}
	if s.Cluster.Spec.Endpoint.Port == templates.BalancerHealthPort {
		issues = append(issues, s.Cluster.Issue("spec.endpoint.port", fmt.Sprintf("%d is taken by HAProxy's health endpoint", templates.BalancerHealthPort), "use another port, for example 6443"))
	}
	return inventory.Join(issues...)
}

// An error about a raw field starts with its inventory path. kubeadm's strict decoder
// names the nested field.
var (
	rawPlace = regexp.MustCompile(`^(spec\.[A-Za-z0-9_.]+): (.*)$`)
	rawField = regexp.MustCompile(`^(?:unknown field "([^"]+)"|([A-Za-z0-9_.]+) is an? )`)
)

// placed adds inventory file positions to errors about raw fields. It leaves other errors
// unchanged.
func placed(c *inventory.Cluster, err error) error {
	var issues []inventory.Issue
	var others []error
	for _, e := range Flat(err) {
		if own := inRawFields(c, e); own != nil {
			issues = append(issues, own...)
			continue
		}
		m := rawPlace.FindStringSubmatch(e.Error())
		if m == nil {
			others = append(others, e)
			continue
		}
		path := m[1]
		if f := rawField.FindStringSubmatch(m[2]); f != nil {
			path += "." + f[1] + f[2]
		}
		issues = append(issues, c.Issue(path, m[2], ""))
	}
	if len(issues) == 0 {
		return err
	}
	return phase.Join(append([]error{inventory.Join(issues...)}, others...)...)
}

// inRawFields converts kubeadm's validation errors to inventory issues. It returns nil
// unless all of them concern raw fields that the inventory sets.
func inRawFields(c *inventory.Cluster, err error) []inventory.Issue {
	var all utilerrors.Aggregate
	if !errors.As(err, &all) {
		return nil
	}
	var issues []inventory.Issue
	for _, e := range all.Errors() {
		var at *field.Error
		if !errors.As(e, &at) {
			return nil
		}
		section, _, _ := strings.Cut(at.Field, ".")
		if _, raw := c.Spec.Kubeadm.ClusterConfiguration[section]; !raw {
			return nil
		}
		issues = append(issues, c.Issue("spec.kubeadm.clusterConfiguration."+at.Field, "kubeadm refuses it: "+at.ErrorBody(), ""))
	}
	return issues
}

// Flat flattens nested multierrors and drops nil errors.
func Flat(errs ...error) []error {
	var out []error
	for _, err := range errs {
		var all *multierror.Error
		if errors.As(err, &all) {
			out = append(out, Flat(all.Errors...)...)
		} else if err != nil {
			out = append(out, err)
		}
	}
	return out
}
