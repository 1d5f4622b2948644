package scenario

import (
	"archive/tar"
	"compress/gzip"
	_ "embed"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/upstream"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

//go:embed testdata/cilium.yaml
var ciliumTemplate []byte

// ciliumChart returns a chart with the few objects and values of Cilium's that ha-install reads.
func ciliumChart(t testing.TB, version string) string {
	var archive strings.Builder
	zipped := gzip.NewWriter(&archive)
	files := tar.NewWriter(zipped)
	err := files.AddFS(fstest.MapFS{
		"cilium/Chart.yaml":         {Data: []byte("apiVersion: v2\nname: cilium\nversion: " + version)},
		"cilium/templates/all.yaml": {Data: ciliumTemplate},
	})
	if err := errors.Join(err, files.Close(), zipped.Close()); err != nil {
		t.Fatal(err)
	}
	return archive.String()
}

// WithCilium returns a copy of the inventory with that pod network, and writes a bundle for it into dirs.
func WithCilium(t testing.TB, c *inventory.Cluster, dirs [2]string) *inventory.Cluster {
	with := *c
	with.Spec.Network.CNI, with.Spec.Software.Bundle = inventory.CNI{Plugin: inventory.CNICilium, Port: 8473}, "cilium.tar"
	chart := bundle.Item{Path: "addons/" + upstream.CiliumChartName, Kind: bundle.KindAddon, Version: inventory.DefaultCiliumVersion, Mode: 0o644}
	for _, dir := range dirs {
		WriteBundleFor(t, filepath.Join(dir, "cilium.tar"), clusters.WantedVersion, map[string]string{"": wantedPackage}, chart)
	}
	return &with
}
