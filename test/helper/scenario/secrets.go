package scenario

import (
	"bytes"
	"fmt"
	"os"
	"path"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
)

// FingerprintOn returns the fingerprint of a master's CA set, or "" if the set is incomplete.
func FingerprintOn(h *sim.Host) string {
	set, err := pki.Load(func(name string) ([]byte, error) {
		f, ok := h.Files[path.Join(kubehost.PKIDir, name)]
		if !ok {
			return nil, fmt.Errorf("%s: %w", name, os.ErrNotExist)
		}
		return f.Content, nil
	}, time.Now())
	if err != nil {
		return ""
	}
	return set.Fingerprint()
}

// sameCA reports whether two masters have identical CA files.
func sameCA(a, b *sim.Host) bool {
	return !slices.ContainsFunc(pki.Names, func(name string) bool {
		at := path.Join(kubehost.PKIDir, name)
		return !bytes.Equal(a.Files[at].Content, b.Files[at].Content)
	})
}

// UnequalSecrets lists the hosts whose CA set or encryption key differs from the first
// master's.
func UnequalSecrets(w *sim.World, c *inventory.Cluster) []string {
	var wrong []string
	first := w.Host(c.ControlPlanes()[0].Name)
	set, key := FingerprintOn(first), string(first.Files[templates.EncryptionConfigPath].Content)
	for _, ih := range c.ControlPlanes() {
		h := w.Host(ih.Name)
		if set == "" || !sameCA(h, first) && FingerprintOn(h) != set {
			wrong = append(wrong, ih.Name+" and "+first.Name()+" have different CA sets")
		}
		if string(h.Files[templates.EncryptionConfigPath].Content) != key || key == "" {
			wrong = append(wrong, ih.Name+" and "+first.Name()+" have different encryption keys")
		}
		if !bytes.Equal(h.Files[backup.IdentityPath].Content, first.Files[backup.IdentityPath].Content) {
			wrong = append(wrong, ih.Name+" and "+first.Name()+" have different identities")
		}
	}
	for _, ih := range c.Balancers() {
		if ca := string(w.Host(ih.Name).Files[templates.HAProxyCAPath].Content); ca != string(first.Files[kubehost.PKIDir+"/ca.crt"].Content) {
			wrong = append(wrong, ih.Name+" does not trust the masters' CA")
		}
	}
	return wrong
}

// establishedCA returns the fingerprint of the CA set on a master that also has the encryption
// key, or "". No later run may replace that set.
func establishedCA(w *sim.World, c *inventory.Cluster) string {
	for _, ih := range c.ControlPlanes() {
		h := w.Host(ih.Name)
		if _, ok := h.Files[templates.EncryptionConfigPath]; ok && FingerprintOn(h) != "" {
			return FingerprintOn(h)
		}
	}
	return ""
}

// RunInputs returns the inventory and base directory for a first run, or for a rerun if again is
// set. Each run offers its own CA set until the cluster has one.
func RunInputs(w *sim.World, c *inventory.Cluster, dirs [2]string, again bool) (*inventory.Cluster, string) {
	dir := dirs[0]
	if again {
		dir = dirs[1]
	}
	if establishedCA(w, c) != "" {
		c = WithoutCA(c)
	}
	return c, dir
}
