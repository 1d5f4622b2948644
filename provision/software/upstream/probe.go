package upstream

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"fmt"

	"github.com/ha-install/ha-install/provision/software/bundle"
)

// The probe image is a script on top of Kubernetes' BusyBox. A program of our own would
// have to be compiled for the hosts, which an operator's machine cannot do.
const (
	ProbeImage   = "ha-install.test/echo:3"
	BusyBoxImage = "registry.k8s.io/e2e-test-images/busybox:1.38.0-1"
)

//go:embed probe.sh
var probeScript []byte

func (f *Fetcher) probe() part {
	name := fmt.Sprintf("%s for probe %.4x", BusyBoxImage, sha256.Sum256(probeScript))
	return part{name: name, sources: f.imageSources(BusyBoxImage), fetch: func(ctx context.Context, arch string) ([]bundle.Item, error) {
		base, from, err := f.pull(ctx, BusyBoxImage, arch)
		if err != nil {
			return nil, err
		}
		image, err := base.Derive(ProbeImage, map[string][]byte{"/echo": probeScript}, []string{"/echo"}, "65532:65532")
		if err != nil {
			return nil, err
		}
		return f.storeImage(image, bundle.Item{Roles: nodes, Origin: from, Purpose: bundle.PurposeProbe})
	}}
}
