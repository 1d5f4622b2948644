// Package kubeconfig fetches the administrator's kubeconfig and issues kubeconfigs
// for users.
package kubeconfig
