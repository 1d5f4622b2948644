// Package etcdops has the workflows of `ha-install etcd`: move the leader,
// defragment, and disarm alarms.
package etcdops
