// Package status reports on a cluster without changing it: health, members,
// certificates and versions.
package status
