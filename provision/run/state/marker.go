package state

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/machine/layout"
)

// ErrNotOurs means that a host's ownership marker names another cluster.
var ErrNotOurs = errors.New("not a host of this cluster")

// Marker is the ownership marker: it records which cluster a host belongs to. Cluster is
// written before any other change, so that an interrupted run's leftovers are never
// mistaken for another cluster's. Other fields are added as they become true.
type Marker struct {
	Cluster string `json:"cluster"`
	// CASHA256 is the CA set's fingerprint. It distinguishes clusters with the same name.
	CASHA256 string `json:"caSHA256,omitempty"`
	// FormerCAs are the fingerprints from before each rotation, separated by spaces. They tie older
	// backups to the cluster.
	FormerCAs string `json:"formerCAs,omitempty"`
	// Established records that the cluster has run with this host in it. From then on an
	// unreachable API means an outage, never a cluster to initialise.
	Established bool `json:"established,omitempty"`
	// Removed records when and by whom the host was removed from its former cluster.
	Removed string `json:"removed,omitempty"`
	// TakenDown records that a reset started on this master: when, by whom, and where its
	// backup is. Apply clears it.
	TakenDown string `json:"takenDown,omitempty"`
}

// RemovedFrom reports whether the host's last cluster was this one, and has removed it.
func (m Marker) RemovedFrom(cluster string) bool {
	return m.Cluster == "" && strings.HasPrefix(m.Removed, "from cluster "+cluster+",")
}

// CAs returns the fingerprints of the cluster's former and current CA sets.
func (m Marker) CAs() []string { return strings.Fields(m.FormerCAs + " " + m.CASHA256) }

// SharesCA reports whether two hosts have had the same CA set.
func (m Marker) SharesCA(other Marker) bool {
	return slices.Contains(m.CAs(), other.CASHA256) || slices.Contains(other.CAs(), m.CASHA256)
}

// WithCA returns the marker after a rotation to the given fingerprint.
func (m Marker) WithCA(fingerprint string) Marker {
	if m.CASHA256 != fingerprint {
		m.FormerCAs, m.CASHA256 = strings.Join(m.CAs(), " "), fingerprint
	}
	return m
}

// FileReader reads a master's files, over a connection or on the master itself.
type FileReader interface {
	ReadFile(ctx context.Context, path string) ([]byte, error)
}

// ReadMarker reads a host's ownership marker. The error is fs.ErrNotExist if there is none.
func ReadMarker(ctx context.Context, h FileReader) (Marker, error) {
	var m Marker
	data, err := h.ReadFile(ctx, layout.MarkerFile)
	if err != nil {
		return m, err
	}
	if err := json.Unmarshal(data, &m); err != nil {
		return m, fmt.Errorf("%s: %w", layout.MarkerFile, err)
	}
	return m, nil
}

// RequireOurs returns ErrNotOurs if a host is marked for another cluster, and fs.ErrNotExist if it
// has no marker. An adopted cluster needs none, so that it can be read before its adoption.
func RequireOurs(ctx context.Context, h FileReader, cluster string, adopted bool) error {
	m, err := ReadMarker(ctx, h)
	switch {
	case adopted && errors.Is(err, fs.ErrNotExist):
		return nil
	case err == nil && m.Cluster != cluster:
		return ErrNotOurs
	}
	return err
}
