// Package kubehost is Kubernetes on one host: its file paths, kubeadm run as a
// detached step, and the kubelet's service.
package kubehost
