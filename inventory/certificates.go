package inventory

import (
	"encoding/json"
	"time"

	"github.com/ha-install/ha-install/inventory/strictyaml"
	"github.com/ha-install/ha-install/inventory/window"
)

// Certificates configures the automatic renewal of the masters' certificates.
type Certificates struct {
	// Each master renews its own certificates by timer, when a third of their lifetime is left. The same timer keeps
	// etcd below its quota. With false, the masters get no such timer. Default: true; false for an adopted cluster.
	AutoRenew bool `json:"autoRenew,omitempty"`
	// When the masters may renew, in UTC, such as "02:00-05:00" or "Sat,Sun 22:00-04:00". A certificate
	// that is about to expire is renewed outside the window, too. Default: at any time.
	Window string `json:"window,omitempty"`

	origin renewalOrigin
}

// renewalOrigin remembers what AutoRenew no longer shows once it has its default.
type renewalOrigin struct{ omitted, off bool }

// setDefaults leaves the certificates of an adopted cluster to its owner.
func (c *Certificates) setDefaults(s *strictyaml.Source, adopted bool) {
	const path = "spec.certificates.autoRenew"
	c.origin = renewalOrigin{omitted: !s.Given(path), off: s.Given(path) && !c.AutoRenew}
	fill(s, path, &c.AutoRenew, !adopted)
}

// ByDefault reports whether the masters renew although the inventory does not ask for it.
func (c Certificates) ByDefault() bool { return c.origin.omitted && c.AutoRenew }

// written returns autoRenew as the inventory has it, or nil.
func (c Certificates) written() *bool {
	if c.ByDefault() || !c.AutoRenew && !c.origin.off {
		return nil
	}
	return &c.AutoRenew
}

// IsZero reports whether the inventory has no field in this section.
func (c Certificates) IsZero() bool { return c.written() == nil && c.Window == "" }

// MarshalJSON leaves out the default, so that an unchanged inventory is still the one in the masters' record.
func (c Certificates) MarshalJSON() ([]byte, error) {
	type fields Certificates // without this method
	return json.Marshal(struct {
		AutoRenew *bool `json:"autoRenew,omitempty"`
		fields
	}{c.written(), fields(c)})
}

const (
	validityField = "certificateValidityPeriod"
	// shortestLifetime leaves three masters the time for their turns.
	shortestLifetime = 3 * time.Minute
	// shortestWindow lets each of seven masters look several times.
	shortestWindow = time.Hour
)

// CertificateLifetime is how long the certificates of a master last. It is kubeadm's setting.
func (c *Cluster) CertificateLifetime() time.Duration {
	text, _ := c.Spec.Kubeadm.ClusterConfiguration[validityField].(string)
	if d, err := time.ParseDuration(text); err == nil { // kubeadm's own validation rejects other values
		return d
	}
	return 365 * day
}

func (v *validator) certificates() {
	const path = "spec.certificates.window"
	c := v.c.Spec.Certificates
	if v.window(path, c.Window) && v.Given(path) && c.origin.omitted && !c.AutoRenew {
		v.err(path, "has no effect on an adopted cluster without autoRenew", "set spec.certificates.autoRenew to true")
	}
	if lifetime := v.c.CertificateLifetime(); c.AutoRenew && lifetime < shortestLifetime {
		v.err("spec.kubeadm.clusterConfiguration."+validityField, lifetime.String()+" is too short for the masters to renew in turn", "want 3m or more")
	}
}

// window reports whether the masters can take their turns in a window.
func (v *validator) window(path, text string) bool {
	switch w, err := window.Parse(text); {
	case err != nil:
		v.err(path, err.Error(), "its times are in UTC, and it names no time zone")
	case w.Length() < shortestWindow:
		v.err(path, "is open for only "+w.Length().String(), "want an hour or more, so that every master gets its turn")
	default:
		return true
	}
	return false
}
