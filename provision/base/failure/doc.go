// Package failure has the errors that all workflows share, and names the host in an
// error.
package failure
