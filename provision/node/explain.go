package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/hostfiles"
	"github.com/ha-install/ha-install/provision/kubehost"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/state"
	"github.com/ha-install/ha-install/provision/system"
	"github.com/ha-install/ha-install/templates"
)

func explainMarker(ctx context.Context, k *Kit, h host.Host, m state.Marker) ([]phase.Change, error) {
	content, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	before, planned := k.plannedMarker(h.Name())
	k.plannedMu.Lock()
	if k.plannedMarkers == nil {
		k.plannedMarkers = map[string]state.Marker{}
	}
	k.plannedMarkers[h.Name()] = m
	k.plannedMu.Unlock()
	f := host.File{Path: layout.MarkerFile, Mode: 0o644, Content: content}
	if !planned {
		return ExplainFiles(ctx, k, h, []host.File{f})
	}
	old, err := json.Marshal(before)
	if err != nil {
		return nil, err
	}
	return []phase.Change{ExplainFile(k, f, old, true)}, nil
}

// ExplainFiles says which of the files differ on the host, and how.
func ExplainFiles(ctx context.Context, k *Kit, h host.Reader, files []host.File) ([]phase.Change, error) {
	differ, err := hostfiles.Differing(ctx, h, files)
	if err != nil {
		return nil, err
	}
	var explained []phase.Change
	for _, f := range files {
		if !slices.Contains(differ, f.Path) {
			continue
		}
		old, err := h.ReadFile(ctx, f.Path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		explained = append(explained, ExplainFile(k, f, old, err == nil))
	}
	return explained, nil
}

// ExplainFile diffs a file against its old content. It hides secret and randomly generated
// content.
func ExplainFile(k *Kit, f host.File, old []byte, there bool) phase.Change {
	c := phase.Change{Kind: phase.ChangeFile, Name: f.Path, Mode: fmt.Sprintf("%04o", f.Mode.Perm()), New: !there}
	switch {
	case f.Secret:
		c.Withheld = phase.WithheldSecret
	case containsGeneratedCA(k, f):
		c.Withheld = phase.WithheldGenerated
	case there && bytes.Equal(old, f.Content):
		c.Text = "only its mode"
	default:
		from := f.Path
		if !there {
			from = "/dev/null"
		}
		c.Diff, c.Bytes = udiff.Unified(from, f.Path, string(old), string(f.Content)), int64(len(f.Content))
	}
	return c
}

// containsGeneratedCA reports whether f contains part of a CA set that this process generated. Such
// content would differ in the next plan.
func containsGeneratedCA(k *Kit, f host.File) bool {
	if k.Secrets == nil || !k.Secrets.generated {
		return false
	}
	return strings.HasPrefix(f.Path, kubehost.PKIDir+"/") || bytes.Contains(f.Content, bytes.TrimSpace(k.Secrets.CA.CAPEM())) ||
		bytes.Contains(f.Content, []byte(k.Secrets.CA.Fingerprint()))
}

func explainSecrets(_ context.Context, k *Kit) ([]phase.Change, error) {
	set := phase.Change{Kind: phase.ChangeSecret, Name: "CA set", New: true, Withheld: phase.WithheldGenerated}
	if dir := k.Cluster.Spec.PKI.Directory; dir != "" {
		set = phase.Change{
			Kind: phase.ChangeSecret, Name: "CA set", New: true, Withheld: phase.WithheldSecret,
			Text: fmt.Sprintf("taken from %s, fingerprint %.12s", dir, k.Secrets.CA.Fingerprint()),
		}
	}
	return []phase.Change{
		set,
		{Kind: phase.ChangeSecret, Name: "key of the encryption at rest", New: true, Withheld: phase.WithheldGenerated},
	}, nil
}

func explainSoftware(ctx context.Context, k *Kit, ih inventory.Host) ([]phase.Change, error) {
	missing, err := missingSoftware(ctx, k, ih)
	if err != nil {
		return nil, err
	}
	if k.Bundle == nil {
		return nil, missing.NotInstalled()
	}
	h, err := k.Host(ih.Name)
	if err != nil {
		return nil, err
	}
	var explained []phase.Change
	for _, item := range missing.packages {
		explained = append(explained, phase.Change{
			Kind: phase.ChangePackage, Name: item.Package.Name, Text: item.Package.Version,
			New: true, Bytes: item.Size,
		})
	}
	var dests []string
	for _, item := range missing.binaries {
		dests = append(dests, item.Dest)
	}
	seen, err := h.Stat(ctx, dests...)
	if err != nil {
		return nil, err
	}
	for _, item := range missing.binaries {
		_, there := seen[item.Dest]
		explained = append(explained, phase.Change{
			Kind: phase.ChangeBinary, Name: item.Dest, Text: item.Version, New: !there,
			Bytes: item.Size,
		})
	}
	return explained, nil
}

// ExplainConfigure returns the plan entries of Configure.
func ExplainConfigure(ctx context.Context, k *Kit, ih inventory.Host, except ...string) ([]phase.Change, error) {
	h, files, err := Files(k.Session, ih, except...)
	if err != nil {
		return nil, err
	}
	explained, err := ExplainFiles(ctx, k, h, files)
	if err != nil {
		return nil, err
	}
	changed, err := hostfiles.Pending(ctx, h, "configure", files)
	if err != nil {
		return nil, err
	}
	explained = append(explained, ExplainPendingReloads(explained, changed)...)
	if len(changed) > 0 {
		explained = append(explained, phase.Change{Kind: phase.ChangeReload, Name: "systemd, kernel modules, sysctl"})
	}
	up, err := system.UnitActive(ctx, h, "containerd")
	if err != nil {
		return nil, err
	}
	return append(explained, ExplainDaemon("containerd", phase.ChangeRestart, slices.Contains(changed, templates.ContainerdConfigPath), up)...), nil
}

// ExplainDaemon returns the planned start of a stopped unit, or verb for one whose files change.
func ExplainDaemon(unit, verb string, changed, up bool) []phase.Change {
	switch {
	case !up:
		return []phase.Change{{Kind: phase.ChangeStart, Name: unit}}
	case changed:
		return []phase.Change{{Kind: verb, Name: unit}}
	}
	return nil
}

// ExplainPendingReloads returns plan entries for files that are up to date but have a reload
// pending.
func ExplainPendingReloads(explained []phase.Change, changed []string) []phase.Change {
	left := map[string]bool{}
	for _, p := range changed {
		if !slices.ContainsFunc(explained, func(c phase.Change) bool { return c.Name == p }) {
			left[p] = true
		}
	}
	var more []phase.Change
	for _, p := range slices.Sorted(maps.Keys(left)) {
		more = append(more, phase.Change{Kind: phase.ChangeFile, Name: p, Text: "in place since an earlier run; its readers were not told"})
	}
	return more
}
