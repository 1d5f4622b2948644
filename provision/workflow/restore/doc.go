// Package restore is the workflow that takes a cluster back to a backup, on its own
// masters or on new hosts.
package restore
