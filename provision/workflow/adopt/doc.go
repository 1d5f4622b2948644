// Package adopt takes over a running cluster that kubeadm made. Describe writes an inventory for
// it. Workflow proves that this inventory would lose none of its settings, and marks the hosts.
package adopt
