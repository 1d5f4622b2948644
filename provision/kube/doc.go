// Package kube talks to the API servers and the components' health ports, each
// through its own host's SSH connection.
package kube
