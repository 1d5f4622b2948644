// Package read asks the hosts, etcd and the API for the facts of one round of status. It judges nothing.
package read
