// Package kube talks to the API servers and the components' health ports, each
// through its own host's SSH connection.
//
// Its folder has all that knows Kubernetes' API, objects and CAs.
package kube
