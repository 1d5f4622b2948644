// Package host defines what workflows can do to one machine: root commands, files,
// tunnels, locks, and steps that outlive the connection. Package sshhost implements
// it. It knows nothing of Kubernetes.
package host
