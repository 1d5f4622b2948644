package adopt

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/check/drift"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// stored is what the API knows of a cluster.
type stored struct {
	cluster, kubelet, proxy []byte // kubeadm's ConfigMaps; proxy is nil without kube-proxy
	config                  kubeadm.Running
	nodes                   []corev1.Node
}

func readStored(ctx context.Context, client *kube.Client) (s stored, err error) {
	for _, m := range []struct {
		node.ComponentConfig
		into *[]byte
	}{
		{node.ComponentConfig{ConfigMap: layout.KubeadmConfigMap, Key: layout.KubeadmConfigKey}, &s.cluster},
		{node.KubeletConfigMap, &s.kubelet}, {node.KubeProxyConfigMap, &s.proxy},
	} {
		cm, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, m.ConfigMap, metav1.GetOptions{})
		switch {
		case err == nil:
			*m.into = []byte(cm.Data[m.Key])
		case !apierrors.IsNotFound(err):
			return s, err
		case m.into != &s.proxy:
			return s, refusal("the cluster has no ConfigMap kube-system/"+m.ConfigMap, "kubeadm did not make it, or did not finish", "keep using the tool that made it")
		}
	}
	if !strings.Contains(string(s.cluster), kubeadm.APIVersion) {
		return s, refusal("kubeadm-config is older than "+kubeadm.APIVersion, "ha-install reads only that version, and Kubernetes 1.33 or later",
			"sudo kubeadm upgrade plan, and upgrade with kubeadm first")
	}
	if err := yaml.Unmarshal(s.cluster, &s.config); err != nil {
		return s, fmt.Errorf("ConfigMap %s: %w", layout.KubeadmConfigMap, err)
	}
	nodes, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return s, err
	}
	s.nodes = nodes.Items
	return s, layoutRefusals(s.config)
}

// examination is a running cluster beside the inventory that is to describe it.
type examination struct {
	cluster *inventory.Cluster
	stored  stored
	hosts   map[string]*foundHost // the inventory's nodes that have a kubelet's configuration
}

// foundHost is what one node has.
type foundHost struct {
	inventory.Host
	node.HostFacts
	conn          host.Host
	says          map[string][]string // by factsScript
	kubeletConfig []byte
	// The rest is set on masters only.
	secrets    *node.Secrets
	secretsErr error
	sans       []string              // of the API server's certificate
	pods       map[string]corev1.Pod // by component
	edits      map[string]drift.Edit // by component: how the pod differs from the inventory's
	editsErr   error
}

var factsScript = shell.Script(scripts, "adopt/facts.sh", nil)

// examine reads the cluster and the hosts that answer. It changes nothing.
func examine(ctx context.Context, s *session.Session) (*examination, error) {
	found, err := session.FromAPI(s, readStored)(ctx)
	if err != nil {
		return nil, err
	}
	hosts, err := session.Gather(ctx, s, s.Connected(s.Cluster.Nodes()), func(ctx context.Context, ih inventory.Host, h host.Host) (*foundHost, error) {
		f := &foundHost{Host: ih}
		return f, f.read(ctx, s.Cluster, h)
	})
	maps.DeleteFunc(hosts, func(_ string, f *foundHost) bool { return !f.Node })
	return &examination{cluster: s.Cluster, stored: found, hosts: hosts}, err
}

func (f *foundHost) read(ctx context.Context, c *inventory.Cluster, h host.Host) (err error) {
	f.conn = h
	if f.HostFacts, err = node.ReadHostFacts(ctx, h); err != nil || !f.Node {
		return err
	}
	out, err := h.Query(ctx, "sh", "-c", factsScript, "adoption-facts")
	if err != nil {
		return err
	}
	f.says = map[string][]string{}
	for line := range strings.Lines(string(out)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		f.says[key] = append(f.says[key], value)
	}
	if f.kubeletConfig, err = h.ReadFile(ctx, kubehost.KubeletConfig); err != nil || f.Role != inventory.RoleControlPlane {
		return err
	}
	f.secrets, f.secretsErr = node.ReadSecrets(ctx, h, c.Metadata.Name, templates.CarriedBy(c))
	if f.sans, err = readSANs(ctx, h); err != nil {
		return err
	}
	if f.pods, err = readPods(ctx, h); err != nil {
		return err
	}
	f.edits, f.editsErr = findEdits(ctx, c, f)
	return ctx.Err()
}

func (f *foundHost) said(key string) string { return strings.Join(f.says[key], " ") }

func readSANs(ctx context.Context, h host.Reader) ([]string, error) {
	serving, err := system.ReadCertificate(ctx, h, kubehost.PKIDir+"/apiserver.crt")
	if err != nil {
		return nil, err
	}
	names := slices.Clone(serving.DNSNames)
	for _, ip := range serving.IPAddresses {
		names = append(names, ip.String())
	}
	return names, nil
}

// readPods returns the static pods that a master has.
func readPods(ctx context.Context, h host.Reader) (map[string]corev1.Pod, error) {
	pods := map[string]corev1.Pod{}
	for _, component := range inventory.StaticPods {
		file := kubehost.ManifestDir + "/" + component + ".yaml"
		data, err := h.ReadFile(ctx, file)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		var pod corev1.Pod
		if err == nil {
			err = yaml.Unmarshal(data, &pod)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		if len(pod.Spec.Containers) > 0 {
			pods[component] = pod
		}
	}
	return pods, nil
}

// found returns the hosts with a role, in the inventory's order.
func (e *examination) found(roles ...inventory.Role) (hosts []*foundHost) {
	for _, ih := range e.cluster.Spec.Hosts {
		if f := e.hosts[ih.Name]; f != nil && slices.Contains(roles, ih.Role) {
			hosts = append(hosts, f)
		}
	}
	return hosts
}

func (e *examination) masters() []*foundHost { return e.found(inventory.RoleControlPlane) }

func (e *examination) nodes() []*foundHost {
	return e.found(inventory.RoleControlPlane, inventory.RoleWorker)
}

// unmarked returns the nodes of a role that are still to be adopted.
func (e *examination) unmarked(role inventory.Role) (hosts []inventory.Host) {
	for _, f := range e.found(role) {
		if f.Marker.Cluster == "" {
			hosts = append(hosts, f.Host)
		}
	}
	return hosts
}
