// Package inputs opens and validates what the operator supplies with the inventory:
// bundle, CA set, manifests, keys and kubeadm settings. It contacts no host.
package inputs
