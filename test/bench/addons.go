package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing/fstest"

	"sigs.k8s.io/yaml"
)

const benchedReleases, releaseRounds = 10, 5

// benchChart has thirty objects of three kinds, and no pods, which would take the lab's cores.
var benchChart = fstest.MapFS{
	"Chart.yaml": {Data: []byte("apiVersion: v2\nname: bench\nversion: 1.0.0\n")},
	"templates/all.yaml": {Data: []byte(`{{ range $n := until 10 }}{{ range list "ConfigMap" "Secret" "ServiceAccount" }}
---
apiVersion: v1
kind: {{ . }}
metadata: {name: "{{ $.Release.Name }}-{{ $n }}"}
{{ end }}{{ end }}`)},
}

// releases compares an apply with nothing to do on a cluster with ten Helm releases, and without any.
func (b *bench) releases(ctx context.Context, out io.Writer) error {
	if _, err := b.apply(ctx, "releases-cluster"); err != nil { // the hosts may be in any state
		if err := b.fromBare(ctx); err != nil {
			return err
		}
	}
	with, drop, err := b.inventoryWithReleases()
	if err != nil {
		return err
	}
	var took [2][]float64
	for side, inventory := range []string{b.inventory(), with} {
		for round := range releaseRounds + 1 {
			r, err := runProgram(ctx, b.binary, io.Discard, "apply", inventory)
			if err != nil {
				return err
			}
			if round == 0 { // it installs
				continue
			}
			if slices.ContainsFunc(spans(r.events, nil), func(s span) bool { return s.changed > 0 }) {
				return fmt.Errorf("a second apply of %s changed something", inventory)
			}
			took[side] = append(took[side], r.took.Seconds())
		}
	}
	_, none, _ := spread(took[0])
	_, ten, _ := spread(took[1])
	_, _ = fmt.Fprintln(out, "\n| `apply` with nothing to do | min | median | max | runs |\n|---|---:|---:|---:|---:|")
	row(out, "No addon", "%.2f s", took[0])
	row(out, fmt.Sprintf("Ten Helm releases of 30 objects: %.2f times as long", ten/none), "%.2f s", took[1])
	_, err = runProgram(ctx, b.binary, io.Discard, slices.Concat([]string{"apply"}, drop, []string{b.inventory()})...)
	return err
}

// inventoryWithReleases also returns the flags that remove the releases.
func (b *bench) inventoryWithReleases() (path string, drop []string, err error) {
	chart := filepath.Join(b.dir, "chart")
	if err := os.RemoveAll(chart); err != nil {
		return "", nil, err
	}
	if err := os.CopyFS(chart, benchChart); err != nil {
		return "", nil, err
	}
	data, err := os.ReadFile(b.inventory())
	if err != nil {
		return "", nil, err
	}
	var document map[string]any
	if err := yaml.Unmarshal(data, &document); err != nil {
		return "", nil, err
	}
	var addons []map[string]string
	for n := range benchedReleases {
		name := fmt.Sprint("bench-", n)
		addons, drop = append(addons, map[string]string{"name": name, "chart": chart}), append(drop, "--drop-addon", name)
	}
	document["spec"].(map[string]any)["addons"] = addons
	if data, err = yaml.Marshal(document); err != nil {
		return "", nil, err
	}
	path = filepath.Join(b.dir, "releases.yaml")
	return path, drop, os.WriteFile(path, data, 0o600)
}
