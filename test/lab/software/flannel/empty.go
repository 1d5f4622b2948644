// Package udp stands in for flannel's backend of that name in the lab's build.
package udp
