// Package sshhost implements host.Host over one SSH connection, which it reopens
// when lost.
package sshhost
