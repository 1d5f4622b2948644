// Package controlplane has the steps for one master: init, join, hardening its etcd,
// and stopping its components without failing a request.
package controlplane
