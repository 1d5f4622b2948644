// Package snapshot takes a backup of a running cluster and manages its copies.
// Package backup owns the format on disk.
package snapshot
