// Package endpoint finds out which API servers answer at the cluster's endpoint, by
// their certificates.
package endpoint
