// Package etcd probes and changes the members of an etcd cluster, and gates every
// change on proven quorum.
//
// Members reaches each member over its own host's SSH connection, so it needs no API
// server, load balancer or pod network. The gate is our own, because the upstream checks
// are not enough. kubeadm wants all members healthy in some releases and only a majority
// in others. etcd counts a frozen member as connected for a while, and a learner reports
// healthy after quorum is lost.
//
// Its folder has all that knows etcd and quorum.
package etcd
