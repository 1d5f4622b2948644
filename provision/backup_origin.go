package provision

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
)

// origin supplies the parts of a backup that are not in etcd, either over SSH or from the
// local master.
type origin interface {
	// commonSecrets reads the secrets from every reachable master. They must match.
	commonSecrets(ctx context.Context) (*secrets, error)
	// caFingerprint returns the CA set's fingerprint, or "" if unknown.
	caFingerprint(ctx context.Context) string
	// runningVersion returns the API server version of the given master, falling back to the
	// others, or "" if unknown.
	runningVersion(ctx context.Context, on string) string
}

// overSSH reads from the masters of a session.
type overSSH struct{ *Site }

func (s overSSH) caFingerprint(ctx context.Context) string { return CAFingerprint(ctx, s.Site) }

// CAFingerprint returns the CA set's fingerprint, which distinguishes clusters with the
// same name. It uses the first master with this cluster's ownership marker, and returns ""
// if there is none.
func CAFingerprint(ctx context.Context, s *Site) string {
	for _, ih := range s.Cluster.ControlPlanes() {
		h, err := s.host(ih.Name)
		if err != nil {
			continue
		}
		if m, err := readMarker(ctx, h); err == nil && m.Cluster == s.Cluster.Metadata.Name && m.CASHA256 != "" {
			return m.CASHA256
		}
	}
	return ""
}

func (s overSSH) commonSecrets(ctx context.Context) (*secrets, error) {
	var mu sync.Mutex
	found := map[string]*secrets{}
	failed := s.onAll(ctx, s.Cluster.ControlPlanes(), func(ctx context.Context, ih inventory.Host, h host.Host) error {
		seen, err := readSecrets(ctx, h, s.Cluster.Metadata.Name)
		if err == nil {
			mu.Lock()
			found[ih.Name] = seen
			mu.Unlock()
		}
		return err
	})
	names := slices.Sorted(maps.Keys(found))
	if len(names) == 0 {
		return nil, fmt.Errorf("cannot read the cluster's CA set from any master:\n%w", failed)
	}
	for _, name := range names[1:] {
		if err := sameSecrets(names[0], name, found[names[0]], found[name]); err != nil {
			return nil, err
		}
	}
	return found[names[0]], nil
}

// runningVersion reads the version from an API server's static pod manifest.
func (s overSSH) runningVersion(ctx context.Context, on string) string {
	masters := s.Cluster.ControlPlanes()
	for _, first := range []bool{true, false} {
		for _, ih := range masters {
			if (ih.Name == on) != first {
				continue
			}
			h, err := s.host(ih.Name)
			if err != nil {
				continue
			}
			pod, err := h.ReadFile(ctx, apiServerManifest)
			if err != nil {
				continue
			}
			if v, err := imageVersion(apiServerManifest, pod); err == nil {
				return v
			}
		}
	}
	return ""
}
