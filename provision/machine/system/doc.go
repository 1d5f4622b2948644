// Package system runs plain commands on one host and reads its systemd units and
// addresses.
package system
