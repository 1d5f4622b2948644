package inventory

import (
	"time"

	"github.com/ha-install/ha-install/inventory/window"
)

// Certificates configures the automatic renewal of the masters' certificates.
type Certificates struct {
	// With true, each master renews its own certificates by timer, when a third of their lifetime is left.
	// Only its controller manager and its scheduler restart for that. Default: false.
	AutoRenew bool `json:"autoRenew,omitempty"`
	// When the masters may renew, in UTC, such as "02:00-05:00" or "Sat,Sun 22:00-04:00". A certificate
	// that is about to expire is renewed outside the window, too. Default: at any time.
	Window string `json:"window,omitempty"`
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
	if v.window(path, c.Window) && v.Given(path) && !v.Given("spec.certificates.autoRenew") {
		v.err(path, "has no effect without autoRenew", "set spec.certificates.autoRenew to true")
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
