// Package recovery is the workflow that regains a lost quorum with the least loss of
// data.
package recovery
