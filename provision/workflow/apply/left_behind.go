package apply

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	certutil "k8s.io/client-go/util/cert"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/clusterdns"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/kube/netpolicy"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
)

// catchUpWithCA gives a worker that missed a rotation the current CA and certificates of it. Unlike
// a new join, that keeps the pods and their local data.
func catchUpWithCA(k *node.Kit, ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "current-ca", Host: ih.Name,
		Do: k.WithAPI(func(ctx context.Context, client *kube.Client) error {
			h := k.On(ih.Name)
			files, err := filesOfCurrentCA(ctx, k.Secrets.CA, ih, h)
			if err != nil {
				return err
			}
			// First, because no later run would know of it. The kubelet ends them once it is back.
			if err := deleteOwnPods(ctx, k, client, ih); err != nil {
				return err
			}
			phase.Tell(ctx, ih.Name+" missed a rotation of the CAs, and gets new certificates. Restart your pods on it that use the API: they know only the old CA.")
			return controlplane.SwapFiles(ctx, h, ih, files, controlplane.RestartKubelet)
		}),
		Gate: []phase.Check{gate.KubeletHealthy(k.Session, ih)},
		Explain: phase.Explains(
			phase.Change{Kind: phase.ChangeCertificate, Name: "the kubelet's certificates and CA", Text: "replaced: it missed a rotation of the CAs", Withheld: phase.WithheldSecret},
			phase.Change{Kind: phase.ChangeRestart, Name: "kubelet", Text: "with kube-proxy, CoreDNS and the pod network; other pods keep running"},
		),
	}
}

// deleteOwnPods deletes the pods of ha-install's DaemonSets, which have loaded the former CA.
func deleteOwnPods(ctx context.Context, k *node.Kit, client *kube.Client, ih inventory.Host) error {
	agent := netplugin.AgentOf(k.Cluster)
	return errors.Join(
		podnetwork.DeleteDaemonPods(ctx, client, ih.Name, metav1.NamespaceSystem, kube.KubeProxy, netpolicy.Name, clusterdns.DaemonSet),
		podnetwork.DeleteDaemonPods(ctx, client, ih.Name, agent.Namespace, agent.Name),
	)
}

// filesOfCurrentCA returns the worker's replacements. ca.crt comes last, so that it never
// vouches for files that are not in place.
func filesOfCurrentCA(ctx context.Context, ca *pki.CASet, ih inventory.Host, h host.Reader) ([]host.File, error) {
	cert, key, err := ca.ClientCertificate(time.Now(), "system:node:"+ih.Name, []string{"system:nodes"}, pki.KubeletLifetime)
	if err != nil {
		return nil, err
	}
	kubeconfig, err := kubeconfigOfCurrentCA(ctx, ca, h)
	if err != nil {
		return nil, err
	}
	serving, err := servingOfCurrentCA(ctx, ca, ih, h)
	return append(serving,
		host.File{Path: certs.KubeletClient, Mode: 0o600, Content: append(cert, key...)},
		host.File{Path: kubehost.KubeletConf, Mode: 0o600, Content: kubeconfig},
		host.File{Path: node.ClusterCAFile, Mode: 0o644, Content: ca.CAPEM()},
	), err
}

func kubeconfigOfCurrentCA(ctx context.Context, ca *pki.CASet, h host.Reader) ([]byte, error) {
	content, err := h.ReadFile(ctx, kubehost.KubeletConf)
	if err != nil {
		return nil, err
	}
	config, err := clientcmd.Load(content)
	if err != nil { // the parser's error may quote a key
		return nil, errors.New(kubehost.KubeletConf + " is not a kubeconfig")
	}
	for _, cluster := range config.Clusters {
		cluster.CertificateAuthority, cluster.CertificateAuthorityData = "", ca.CAPEM()
	}
	for _, user := range config.AuthInfos {
		user.ClientCertificate, user.ClientCertificateData = certs.KubeletClient, nil
		user.ClientKey, user.ClientKeyData = certs.KubeletClient, nil
	}
	return clientcmd.Write(*config)
}

// servingOfCurrentCA signs again what the former CA signed for the kubelet's port. The keys stay.
func servingOfCurrentCA(ctx context.Context, ca *pki.CASet, ih inventory.Host, h host.Reader) (files []host.File, _ error) {
	for _, f := range certs.FilesFor(false, true, false) {
		if f.Port == "" {
			continue
		}
		content, err := h.ReadFile(ctx, f.Path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		var chain []*x509.Certificate
		if err == nil {
			chain, err = certutil.ParseCertsPEM(content)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Path, err)
		}
		if !strings.HasPrefix(chain[0].Subject.CommonName, "system:node:") { // self-signed, or the user's own
			continue
		}
		signed, err := ca.NodeCertificate(time.Now(), ih.Name, node.ServingAddresses(ih), chain[0].PublicKey)
		if err != nil {
			return nil, err
		}
		file := host.File{Path: f.Path, Mode: 0o644, Content: signed}
		for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
			if block.Type != certutil.CertificateBlockType {
				file.Mode, file.Content = 0o600, append(file.Content, pem.EncodeToMemory(block)...)
			}
		}
		files = append(files, file)
	}
	return files, nil
}
