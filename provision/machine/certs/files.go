// Package certs describes the certificates on a cluster's hosts: their paths,
// readers, renewal and expiry. It does no I/O.
package certs

import (
	"path"
	"strings"
	"time"

	"github.com/ha-install/ha-install/templates"
)

// The processes that read certificates.
const (
	Etcd              = "etcd"
	APIServer         = "kube-apiserver"
	ControllerManager = "kube-controller-manager"
	Scheduler         = "kube-scheduler"
)

// File is a PEM file or a kubeconfig with a client certificate.
type File struct {
	Path string
	// Renewal is the name for `kubeadm certs renew`; empty if kubeadm does not renew it.
	Renewal string
	// Process loads the file at startup, and may reload it. Empty if the file is for
	// people or is read on every use.
	Process string
	// Port is where the process serves it.
	Port string
}

// Key returns the path of the key beside a certificate, or "" if the file includes it.
func (f File) Key() string {
	if name, is := strings.CutSuffix(f.Path, ".crt"); is {
		return name + ".key"
	}
	return ""
}

const confDir = "/etc/kubernetes"

// The kubelet's files. KubeletClient is a symlink to its newest client certificate.
const (
	KubeletDir       = "/var/lib/kubelet/pki"
	KubeletClient    = KubeletDir + "/kubelet-client-current.pem"
	KubeletServer    = KubeletDir + "/kubelet.crt"
	KubeletServerKey = KubeletDir + "/kubelet.key"
)

// NewKubeletServer is the shell command that has a kubelet make a new serving certificate. It does
// not start with a key alone.
const NewKubeletServer = "rm -f " + KubeletServer + " " + KubeletServerKey + " && systemctl restart kubelet"

// CAs are the certificates of the CA set.
var CAs = []File{pkiPath("ca", "", "", ""), pkiPath("etcd/ca", "", "", ""), pkiPath("front-proxy-ca", "", "", "")}

// leaves are the certificates that kubeadm issues on a master.
var leaves = []File{
	pkiPath("etcd/server", "etcd-server", Etcd, "2379"),
	pkiPath("etcd/peer", "etcd-peer", Etcd, "2380"),
	pkiPath("etcd/healthcheck-client", "etcd-healthcheck-client", "", ""),
	pkiPath("apiserver", "apiserver", APIServer, "6443"),
	pkiPath("apiserver-etcd-client", "apiserver-etcd-client", APIServer, ""),
	pkiPath("apiserver-kubelet-client", "apiserver-kubelet-client", APIServer, ""),
	pkiPath("front-proxy-client", "front-proxy-client", APIServer, ""),
	conf("admin", ""), conf("super-admin", ""), conf("controller-manager", ControllerManager), conf("scheduler", Scheduler),
}

// kubelets are the kubelet's files. kubelet.conf embeds a certificate only until
// the kubelet gets its first rotating one.
var kubelets = []File{
	{Path: KubeletClient}, {Path: KubeletServer, Port: "10250"},
	{Path: KubeletDir + "/kubelet-server-current.pem", Port: "10250"},
	{Path: confDir + "/kubelet.conf"},
}

func pkiPath(name, renewal, process, port string) File {
	return File{path.Join(templates.PKIDir, name+".crt"), renewal, process, port}
}

func conf(name, process string) File {
	return File{Path: path.Join(confDir, name+".conf"), Renewal: name + ".conf", Process: process}
}

// FilesFor returns the files that a host with these roles may have.
func FilesFor(master, worker, balances bool) []File {
	var files []File
	switch {
	case master:
		files = append(append(append(files, CAs...), leaves...), kubelets...)
	case worker:
		files = append(append(files, CAs[0]), kubelets...)
	}
	if balances {
		files = append(files, File{Path: templates.HAProxyCAPath})
	}
	return files
}

// LoopbackLifetime is that of the certificate that an API server makes for itself when it starts, and keeps in
// memory; see maxAge in k8s.io/apiserver's serving_with_loopback.go.
const LoopbackLifetime = 3 * 365 * 24 * time.Hour
