package node

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/kube/netpolicy"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/hostfacts"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/upstream"
)

// PreflightReport checks, read-only, that all hosts can run the cluster. software may be nil.
func PreflightReport(ctx context.Context, s *session.Session, software *bundle.Bundle) preflight.Report {
	options := preflight.Options{ListenAlways: true, Balancers: true}
	report := RunPreflight(ctx, s, software, false, options)
	foreign := func(f preflight.Finding) bool { return f.Check == preflight.CheckForeignFiles && f.Fix != "" }
	if k := (&Kit{Session: s}); slices.ContainsFunc(report.Findings, foreign) && k.Survey(ctx) == nil && len(k.LeftBehind()) > 0 {
		options.LeftBehind = inventory.HostNames(k.LeftBehind())
		return RunPreflight(ctx, s, software, false, options)
	}
	return report
}

// RunPreflight completes options from the session and the bundle, and runs the checks. Its
// only write is a short probe of etcd's disk, if probeDisks is set.
func RunPreflight(ctx context.Context, s *session.Session, software *bundle.Bundle, probeDisks bool, options preflight.Options) preflight.Report {
	readers := map[string]host.Reader{}
	for _, ih := range s.Cluster.Spec.Hosts {
		if h, err := s.Host(ih.Name); err == nil {
			readers[ih.Name] = h
		}
	}
	options.ConnectErrors, options.CAFingerprint = maps.Clone(s.Down()), runningCAFingerprint(phase.Reusing(ctx), s)
	maps.Copy(options.ConnectErrors, s.LeftOut())
	if r := s.Admission().Rotation; r != nil {
		options.RotatingCAs = []string{hostfacts.Fingerprint(r.OldCAPEM()), hostfacts.Fingerprint(r.Next.CAPEM())}
	}
	options.RotatingCAs = append(options.RotatingCAs, missedCAs(ctx, s)...)
	if software != nil {
		options.Architectures = software.Architectures()
		options.Packages = slices.ContainsFunc(software.Manifest().Items, func(i bundle.Item) bool { return i.Kind == bundle.KindPackage })
		options.Distributions = software.Manifest().Distributions()
	}
	if s.Cluster.Spec.Software.Source == inventory.SourceInstalled {
		options.Software = func(ctx context.Context, ih inventory.Host, r host.Reader) error {
			return cmp.Or(checkInstalledSoftware(ctx, s, ih, r), checkNamedHaveSource(ctx, s, ih, nil))
		}
	} else if software != nil && len(s.Cluster.PackagesOf(s.Cluster.Spec.Hosts...)) > 0 {
		options.Software = func(ctx context.Context, ih inventory.Host, _ host.Reader) error {
			return checkNamedHaveSource(ctx, s, ih, software)
		}
	}
	cni := s.Cluster.Spec.Network.CNI
	firewall := netpolicy.Image(cni, software.WorkerImages())
	if s.Cluster.Spec.Software.Source == inventory.SourceUpstream { // each host gets what it needs
		options.Packages, options.Distributions, options.Architectures, firewall = true, nil, nil, upstream.KubeRouterImage
	}
	options.NetworkPolicy = netpolicy.Decide(cni, netpolicy.State{New: options.CAFingerprint == "", Image: firewall}) == netpolicy.Install
	if options.CAFingerprint != "" {
		options.Database = sync.OnceValue(func() int64 { return databaseSize(ctx, s) })
	}
	if probeDisks {
		options.DiskProbe = func(ctx context.Context, name string, cmd host.Command) (out []byte, _ error) {
			err := phase.Nudge(ctx, func(ctx context.Context) (err error) {
				out, err = s.On(name).Run(ctx, cmd)
				return err
			})
			return out, err
		}
	}
	return preflight.Run(ctx, s.Cluster, readers, options)
}

// databaseSize returns the largest database of the members that answer, since any may be the leader that sends its own.
func databaseSize(ctx context.Context, s *session.Session) int64 {
	sizes := parallel.Map(s.Connected(s.Cluster.ControlPlanes()), func(ih inventory.Host) int64 {
		member, _ := s.Etcd.MemberStatus(ctx, ih.Name) // a master that has yet to join has none
		return member.DBSize
	})
	return slices.Max(append(sizes, 0))
}

// runningCAFingerprint returns the CA fingerprint of the running cluster, or "" if there is
// none. It distinguishes this cluster's hosts from those of an earlier one with the same
// name.
func runningCAFingerprint(ctx context.Context, s *session.Session) string {
	for _, ih := range s.Cluster.ControlPlanes() {
		if slices.Contains(s.Admission().MissedRotation, ih.Name) {
			continue
		}
		h := s.On(ih.Name)
		if seen, err := h.Stat(ctx, layout.EtcdMemberDir); err != nil || len(seen) == 0 {
			continue
		}
		if state.RequireOurs(ctx, h, s.Cluster.Metadata.Name, s.Cluster.IsAdopted()) != nil {
			continue
		}
		if pem, err := h.ReadFile(ctx, path.Join(kubehost.PKIDir, pki.CACert)); err == nil {
			return hostfacts.Fingerprint(pem)
		}
	}
	return ""
}

// missedCAs returns the fingerprints of the masters that have missed a rotation. Their files are still this cluster's.
func missedCAs(ctx context.Context, s *session.Session) (all []string) {
	for _, name := range s.Admission().MissedRotation {
		if pem, err := s.On(name).ReadFile(ctx, path.Join(kubehost.PKIDir, pki.CACert)); err == nil {
			all = append(all, hostfacts.Fingerprint(pem))
		}
	}
	return all
}

// preflightTimeout outlasts the limits of preflight's own questions, whose errors name the host.
const preflightTimeout = 3 * time.Minute

// Preflight is the first phase. It reports the findings of all hosts before any change.
func Preflight(k *Kit, options preflight.Options) phase.Phase {
	return preflightFor(k, options, nil)
}

// PreflightOnly judges some findings, for a verb that the others must not stop.
func PreflightOnly(k *Kit, counts func(preflight.Finding) bool) phase.Phase {
	return preflightFor(k, preflight.Options{Balancers: true}, counts)
}

func preflightFor(k *Kit, options preflight.Options, counts func(preflight.Finding) bool) phase.Phase {
	options.LeftBehind = inventory.HostNames(k.LeftBehind())
	options.Repair = k.Repairs()
	return phase.Phase{
		Name: "preflight", GateTimeout: preflightTimeout,
		Gate: []phase.Check{{Name: "preflight", Run: func(ctx context.Context) error {
			options := options
			options.Unfinished = unfinishedHosts(k)
			report := RunPreflight(ctx, k.Session, k.Bundle, !k.Planning(), options)
			if counts != nil {
				report.Findings = slices.DeleteFunc(report.Findings, func(f preflight.Finding) bool { return !counts(f) })
			}
			k.renderCache.Store(preflightKey{}, report)
			err := judgePreflight(ctx, k, report)
			if k.Bundle != nil && k.Bundle.Manifest().SignatureWarning() != "" {
				phase.Tell(ctx, k.Bundle.Manifest().SignatureWarning()) // the journal keeps it
			}
			return err
		}}},
	}
}

// judgePreflight shows a report, and fails unless the run can go on without the hosts that have errors.
func judgePreflight(ctx context.Context, k *Kit, report preflight.Report) error {
	report.Findings = slices.DeleteFunc(slices.Clone(report.Findings), func(f preflight.Finding) bool { return errors.Is(k.LeftOut()[f.Host], session.ErrLeftOutByName) })
	var table strings.Builder
	if err := report.Render(&table); err != nil {
		return phase.Final(err)
	}
	phase.TellData(ctx, table.String(), phase.Data{"preflight": report})
	if k.LeaveOut(report.ErrByHost()) {
		return nil
	}
	return phase.Final(report.Err())
}
