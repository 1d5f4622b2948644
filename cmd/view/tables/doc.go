// Package tables renders the results of status, certs, etcd, versions and drill.
package tables
