// Package sshconn opens SSH connections. It resolves the configuration, verifies
// host keys, logs in and passes through bastions.
package sshconn
