// Package reset is the workflow that removes a cluster from its hosts.
package reset
