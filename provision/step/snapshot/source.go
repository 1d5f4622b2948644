package snapshot

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
)

// Source supplies the parts of a backup that are not in etcd, either over SSH or from the
// local master.
type Source interface {
	// CommonSecrets reads the secrets from every reachable master. They must match.
	CommonSecrets(ctx context.Context) (*node.Secrets, error)
	// CAFingerprint returns the CA set's fingerprint, or "" if unknown.
	CAFingerprint(ctx context.Context) string
	// RunningVersion returns the API server version of the given master, falling back to the
	// others, or "" if unknown.
	RunningVersion(ctx context.Context, on string) string
}

// overSSH reads from the masters of a session.
type overSSH struct{ *session.Session }

func (s overSSH) CAFingerprint(ctx context.Context) string { return CAFingerprint(ctx, s.Session) }

// CAFingerprint returns the CA set's fingerprint, which distinguishes clusters with the
// same name. It uses the first master with this cluster's ownership marker, and returns ""
// if there is none.
func CAFingerprint(ctx context.Context, s *session.Session) string {
	for _, ih := range s.Cluster.ControlPlanes() {
		if m, err := state.ReadMarker(ctx, s.On(ih.Name)); err == nil && m.Cluster == s.Cluster.Metadata.Name && m.CASHA256 != "" {
			return m.CASHA256
		}
	}
	return ""
}

// FormerCAs returns the fingerprints from before the cluster's CAs were rotated. A master that
// joined later does not know them.
func FormerCAs(ctx context.Context, s *session.Session) (all []string) {
	for _, ih := range s.Connected(s.Cluster.ControlPlanes()) {
		m, _ := state.ReadMarker(ctx, s.On(ih.Name)) // a master without a marker knows none
		all = append(all, strings.Fields(m.FormerCAs)...)
	}
	return all
}

// Encryption returns the masters' encryption-at-rest configuration, with the keys that they keep for
// older backups, or nil if they cannot tell.
func Encryption(ctx context.Context, s *session.Session) []byte {
	secrets, err := overSSH{s}.CommonSecrets(ctx)
	if err != nil {
		return nil
	}
	return withRetiredKeys(ctx, s, secrets.Encryption)
}

func (s overSSH) CommonSecrets(ctx context.Context) (*node.Secrets, error) {
	found, failed := session.Gather(ctx, s.Session, s.Cluster.ControlPlanes(), func(ctx context.Context, _ inventory.Host, h host.Host) (*node.Secrets, error) {
		seen, err := node.ReadSecrets(ctx, h, s.Cluster.Metadata.Name, templates.CarriedBy(s.Cluster))
		if err == nil {
			seen.Carried = append(seen.Carried, gatekeeper.Archived(ctx, h)...)
		}
		return seen, err
	})
	names := slices.Sorted(maps.Keys(found))
	if len(names) == 0 {
		return nil, fmt.Errorf("cannot read the cluster's CA set from any master:\n%w", failed)
	}
	for _, name := range names[1:] {
		if err := node.RequireSameSecrets(names[0], name, found[names[0]], found[name]); err != nil {
			return nil, node.NamingTheOdd(ctx, s.Session, err)
		}
	}
	return found[names[0]], nil
}

// RunningVersion reads the version from an API server's static pod manifest.
func (s overSSH) RunningVersion(ctx context.Context, on string) string {
	masters := s.Cluster.ControlPlanes()
	for _, first := range []bool{true, false} {
		for _, ih := range masters {
			if (ih.Name == on) != first {
				continue
			}
			pod, err := s.On(ih.Name).ReadFile(ctx, layout.APIServerManifest)
			if err != nil {
				continue
			}
			if v, err := state.ImageVersion(layout.APIServerManifest, pod); err == nil {
				return v
			}
		}
	}
	return ""
}
