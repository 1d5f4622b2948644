package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
)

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
	case f.IsSecret(), host.File{Content: old}.IsSecret():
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
