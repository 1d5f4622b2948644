package node

import (
	"context"
	"slices"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// lostKubeconfig returns kubelet.conf for a worker that lacks nothing else, or nil. kubeadm would refuse to
// join it, because its kubelet runs.
func lostKubeconfig(ctx context.Context, k *Kit, ih inventory.Host) ([]host.File, error) {
	h := k.On(ih.Name)
	if f := k.Facts[ih.Name]; !f.Node || f.RepairNode {
		return nil, nil
	}
	missing, err := hostfiles.Missing(ctx, h, []string{kubehost.KubeletConf, kubehost.BootstrapKubeletConf, certs.KubeletClient, ClusterCAFile})
	if err != nil || !slices.Equal(missing, []string{kubehost.KubeletConf, kubehost.BootstrapKubeletConf}) {
		return nil, err
	}
	if runs, err := system.UnitActive(ctx, h, "kubelet"); !runs {
		return nil, err
	}
	ca, err := h.ReadFile(ctx, ClusterCAFile)
	if err != nil {
		return nil, err
	}
	content, err := clientcmd.Write(clientcmdapi.Config{
		Clusters:       map[string]*clientcmdapi.Cluster{"default-cluster": {Server: "https://" + k.Endpoint(), CertificateAuthorityData: ca}},
		AuthInfos:      map[string]*clientcmdapi.AuthInfo{"default-auth": {ClientCertificate: certs.KubeletClient, ClientKey: certs.KubeletClient}},
		Contexts:       map[string]*clientcmdapi.Context{"default-context": {Cluster: "default-cluster", AuthInfo: "default-auth"}},
		CurrentContext: "default-context",
	})
	if err != nil {
		return nil, err
	}
	return []host.File{{Path: kubehost.KubeletConf, Mode: 0o600, Content: content}}, nil
}
