package inputs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/hostpkg"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/provision/software/upstream"
)

// Upstream returns a fetcher with the inventory's settings.
func Upstream(s *session.Session) (*upstream.Fetcher, error) {
	software := s.Cluster.Spec.Software
	if software.Trust != "" {
		software.Trust = s.Path(software.Trust)
	}
	if software.ExtraTrust != "" {
		software.ExtraTrust = s.Path(software.ExtraTrust)
	}
	return upstream.New(upstream.Options{Software: software, Log: s.Log})
}

// fetch returns upstream's software for the session's hosts. It only reads from them.
func fetch(ctx context.Context, s *session.Session, etcdStep bool) (*bundle.Bundle, error) {
	fetcher, err := Upstream(s)
	if err != nil {
		return nil, err
	}
	distributions, offline, err := needingPackages(ctx, s)
	if err != nil {
		return nil, err
	}
	architectures, err := architecturesOf(ctx, s, append(s.Remaining(s.Cluster.Nodes()), offline...))
	if err != nil {
		return nil, err
	}
	cni := s.Cluster.Spec.Network.CNI
	request := upstream.Request{
		Kubernetes: s.Cluster.Spec.Kubernetes.Version, Architectures: architectures, Distributions: distributions,
		NetworkPolicy: cni.NetworkPolicy != inventory.NetworkPolicyIgnore, WithoutEtcdStep: !etcdStep,
		Packages: s.Cluster.PackagesOf(s.Cluster.Spec.Hosts...),
	}.ForNetwork(cni)
	b, err := fetcher.Fetch(ctx, request)
	if errors.Is(err, upstream.ErrKubeRouter) && cni.NetworkPolicy == "" && KubeRouterUnused(ctx, s) {
		request.NetworkPolicy = false
		b, err = fetcher.Fetch(ctx, request)
	}
	if err != nil {
		return nil, err
	}
	return b.OfArch(architectures[0]), nil
}

// SoftwareWithEtcdStep returns upstream's software with the image of bundle.PurposeEtcdStep,
// which Software omits.
func SoftwareWithEtcdStep(ctx context.Context, s *session.Session) (*bundle.Bundle, error) {
	return fetch(ctx, s, true)
}

// LocalBundle writes upstream's software for this machine to the cache, and returns the file.
func LocalBundle(ctx context.Context, s *session.Session) (string, error) {
	fetcher, err := Upstream(s)
	if err != nil {
		return "", err
	}
	b, err := fetcher.Fetch(ctx, upstream.Request{Kubernetes: s.Cluster.Spec.Kubernetes.Version, Architectures: []string{runtime.GOARCH}, WithoutEtcdStep: true})
	if err != nil {
		return "", err
	}
	dir, err := upstream.CacheDir()
	if err != nil {
		return "", err
	}
	file := filepath.Join(dir, s.Cluster.Spec.Kubernetes.Version+".tar")
	_, err = b.Save(ctx, file)
	return file, err
}

// architecturesOf returns each architecture of the hosts once, in their order.
func architecturesOf(ctx context.Context, s *session.Session, hosts []inventory.Host) (all []string, err error) {
	for _, ih := range hosts {
		p, err := s.Platform(ctx, ih.Name)
		if err != nil {
			return nil, err
		}
		arch, err := bundle.ParseArch(p.Machine)
		if err != nil {
			return nil, fmt.Errorf("%s: %w\nrun: %s", ih.Name, err, installYourself)
		}
		if !slices.Contains(all, arch) {
			all = append(all, arch)
		}
	}
	return all, nil
}

const installYourself = "install the software yourself, and set spec.software.source: installed"

// needingPackages returns the hosts that lack packages and cannot get them, and their distributions.
func needingPackages(ctx context.Context, s *session.Session) (needed []*distribution.Distribution, offline []inventory.Host, err error) {
	of, err := session.GatherOrLeaveOut(ctx, s, s.Cluster.Spec.Hosts, func(ctx context.Context, ih inventory.Host, h host.Host) (*distribution.Distribution, error) {
		return packagesToFetch(ctx, s, ih, h)
	})
	found := slices.Collect(maps.Values(of))
	offline = slices.DeleteFunc(slices.Clone(s.Cluster.Spec.Hosts), func(ih inventory.Host) bool { return of[ih.Name] == nil })
	return slices.DeleteFunc(distribution.All(), func(d *distribution.Distribution) bool { return !slices.Contains(found, d) }), offline, err
}

// packagesToFetch returns a host's distribution if this machine must fetch its packages, else nil.
func packagesToFetch(ctx context.Context, s *session.Session, ih inventory.Host, h host.Reader) (*distribution.Distribution, error) {
	p, err := s.Platform(ctx, ih.Name)
	if err != nil {
		return nil, err
	}
	manager := hostpkg.For(p.Family)
	missing, err := manager.Missing(ctx, h, p.PackagesOf(s.Cluster, ih))
	if run, ran := errors.AsType[*host.RunError](err); ran && run.Code == 127 {
		return nil, fmt.Errorf("cannot install packages on %s\nwhy: that works on %s, and their relatives\nrun: %s",
			p.Pretty, strings.Join(distribution.Supported(), ", "), installYourself)
	}
	if err != nil || len(missing) == 0 {
		return nil, err
	}
	if has, err := manager.HasRepositories(ctx, h); has || err != nil {
		return nil, err
	}
	d, err := distribution.Parse(p.Name)
	if err != nil {
		return nil, fmt.Errorf("packages are missing, and the host reaches no repository\nwhy: %w\nrun: give it one, then sudo %s %s", err, p.Install, strings.Join(missing, " "))
	}
	return d, nil
}
