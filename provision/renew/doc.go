// Package renew is the workflow that renews certificates, including expired ones.
package renew
