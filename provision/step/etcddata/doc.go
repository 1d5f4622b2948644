// Package etcddata works on the data of etcd members. It frees space in a database,
// and Rebuild replaces the data with a snapshot.
package etcddata
