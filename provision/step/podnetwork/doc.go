// Package podnetwork installs and verifies what pods need: the network plugin, DNS
// on every node, and network policies.
package podnetwork
