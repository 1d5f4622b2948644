package status

import (
	"context"

	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// DamagedCertificates returns a master's certificates and kubeconfigs that are missing, empty or cut
// short, as a full disk leaves them, or that lack their key. It leaves out the CAs and the kubelet's.
func DamagedCertificates(ctx context.Context, h host.Reader) ([]certs.File, error) {
	damaged, err := certs.ReadDamaged(ctx, h)
	return damaged.Leaves, err
}
