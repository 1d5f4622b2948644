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
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/bundle"
	"github.com/ha-install/ha-install/provision/debs"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/hostpkg"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/upstream"
)

// Upstream returns a fetcher with the inventory's settings.
func Upstream(s *session.Session) (*upstream.Fetcher, error) {
	software := s.Cluster.Spec.Software
	if software.Trust != "" {
		software.Trust = s.Path(software.Trust)
	}
	return upstream.New(upstream.Options{Software: software, Log: s.Log})
}

// fetch returns upstream's software for the session's hosts. It only reads from them.
func fetch(ctx context.Context, s *session.Session) (*bundle.Bundle, error) {
	fetcher, err := Upstream(s)
	if err != nil {
		return nil, err
	}
	arch, err := architecture(ctx, s)
	if err != nil {
		return nil, err
	}
	distributions, err := needingPackages(ctx, s)
	if err != nil {
		return nil, err
	}
	cni := s.Cluster.Spec.Network.CNI
	flannel := cni.Plugin == inventory.CNIFlannel
	return fetcher.Fetch(ctx, upstream.Request{
		Kubernetes: s.Cluster.Spec.Kubernetes.Version, Architectures: []string{arch}, Distributions: distributions,
		Flannel: flannel, NetworkPolicy: flannel && cni.NetworkPolicy != inventory.NetworkPolicyIgnore,
	})
}

// LocalBundle writes upstream's software for this machine to the cache, and returns the file.
func LocalBundle(ctx context.Context, s *session.Session) (string, error) {
	fetcher, err := Upstream(s)
	if err != nil {
		return "", err
	}
	b, err := fetcher.Fetch(ctx, upstream.Request{Kubernetes: s.Cluster.Spec.Kubernetes.Version, Architectures: []string{runtime.GOARCH}})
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

// architecture returns that of the first node that answers. Preflight names hosts that differ.
func architecture(ctx context.Context, s *session.Session) (string, error) {
	first := append(s.Connected(s.Cluster.Nodes()), s.Cluster.Spec.Hosts...)[0]
	h, err := s.Host(first.Name)
	if err != nil {
		return "", err
	}
	machine, err := h.Query(ctx, "uname", "-m")
	if err != nil {
		return "", err
	}
	arch, err := bundle.ParseArch(strings.TrimSpace(string(machine)))
	if err != nil {
		return "", fmt.Errorf("%s: %w\nrun: %s", first.Name, err, installYourself)
	}
	return arch, nil
}

const installYourself = "install the software yourself, and set spec.software.source: installed"

// needingPackages returns the distributions of the hosts that lack packages and cannot get them.
func needingPackages(ctx context.Context, s *session.Session) ([]debs.Distribution, error) {
	var mu sync.Mutex
	found := map[string]debs.Distribution{}
	err := s.Each(ctx, s.Cluster.Spec.Hosts, func(ctx context.Context, ih inventory.Host, h host.Host) error {
		missing, err := hostpkg.Missing(ctx, h, hostpkg.Wanted(s.Cluster.SoftwareRoles(ih)))
		if run, ran := errors.AsType[*host.RunError](err); ran && run.Code == 127 {
			return errors.New("dpkg is missing\nwhy: packages can be installed only on Debian and Ubuntu\nrun: " + installYourself)
		}
		if err != nil || len(missing) == 0 {
			return err
		}
		if has, err := hostpkg.HasRepositories(ctx, h); has || err != nil {
			return err
		}
		release, err := h.ReadFile(ctx, "/etc/os-release")
		if err != nil {
			return err
		}
		d, err := debs.ParseDistribution(bundle.Distribution(release))
		if err != nil {
			return fmt.Errorf("packages are missing, and apt reaches no repository\nwhy: %w\nrun: install %s", err, strings.Join(missing, " "))
		}
		mu.Lock()
		defer mu.Unlock()
		found[d.Name] = d
		return nil
	})
	return slices.SortedFunc(maps.Values(found), func(a, b debs.Distribution) int { return strings.Compare(a.Name, b.Name) }), err
}
