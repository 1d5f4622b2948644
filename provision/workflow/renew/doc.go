// Package renew is the workflow that renews certificates, including expired ones. It also has the
// job with which a master renews its own, by timer.
package renew
