package kubeadm

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/go-multierror"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	kubeproxyv1alpha1 "k8s.io/kube-proxy/config/v1alpha1"
	kubeletv1beta1 "k8s.io/kubelet/config/v1beta1"
	"k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm"
	"k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm/scheme"
	"k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm/v1beta4"
	"k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm/validation"
	kubeadmconfig "k8s.io/kubernetes/cmd/kubeadm/app/util/config"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/fields"
	"github.com/ha-install/ha-install/templates/flannel"
)

// reserved are raw fields that would contradict the rest of the inventory or
// what the other steps rely on; the value says where the setting belongs.
var reserved = []struct {
	path []string
	use  string
}{
	{[]string{"kubernetesVersion"}, "set spec.kubernetes.version"},
	{[]string{"clusterName"}, "set metadata.name"},
	{[]string{"controlPlaneEndpoint"}, "set spec.endpoint"},
	{[]string{"networking"}, "set spec.network"},
	{[]string{"certificatesDir"}, "it is always " + templates.PKIDir},
	{[]string{"etcd", "external"}, "etcd runs on the masters; an external one is not supported"},
	{[]string{"etcd", "local", "dataDir"}, "it is always " + templates.EtcdDataDir},
}

// CheckFields returns the raw fields that kubeadm's types lack, as a
// *multierror.Error. It works even on an otherwise invalid inventory.
func CheckFields(c *inventory.Cluster) error {
	own := c.Spec.Kubeadm
	return multierror.Append(nil, nonNil(
		fields.Strict("spec.kubeadm.clusterConfiguration", own.ClusterConfiguration, &v1beta4.ClusterConfiguration{}),
		fields.Strict("spec.kubeadm.kubeletConfiguration", own.KubeletConfiguration, &kubeletv1beta1.KubeletConfiguration{}),
		fields.Strict("spec.kubeadm.kubeProxyConfiguration", own.KubeProxyConfiguration, &kubeproxyv1alpha1.KubeProxyConfiguration{}),
	)...).ErrorOrNil()
}

// Validate generates everything that the inventory leads to, for every host,
// and returns all that kubeadm would refuse, as a *multierror.Error.
func Validate(c *inventory.Cluster) error {
	if _, err := templates.Release(c); err != nil {
		// Nearly everything depends on it.
		return multierror.Append(nil, err)
	}
	_, cluster := clusterConfiguration(c, Init{})
	_, kubelet := kubeletConfiguration(c)
	_, proxy := kubeProxyConfiguration(c)
	_, containerd := templates.ContainerdConfig(c)
	all := multierror.Append(nil, checkReserved(c)...)
	all = multierror.Append(all, nonNil(cluster, kubelet, proxy, containerd)...)
	if c.Spec.Network.CNI.Plugin == inventory.CNIFlannel {
		_, err := flannel.Manifests(c)
		all = multierror.Append(all, nonNil(err)...)
	}
	if all.ErrorOrNil() != nil {
		// kubeadm would only say the same things again, once for each host.
		return all
	}
	if masters := c.ControlPlanes(); len(masters) > 0 {
		// One master is enough: the shared documents give the same errors for all.
		all = multierror.Append(all, nonNil(validateInit(c, masters[0], Init{}))...)
	}
	for _, h := range c.Spec.Hosts {
		all = multierror.Append(all, validateHost(c, h)...)
	}
	return all.ErrorOrNil()
}

func validateHost(c *inventory.Cluster, h inventory.Host) []error {
	var files, join, balancer error
	if h.Role != inventory.RoleLoadBalancer {
		_, files = templates.HostFiles(c, h)
		_, join = JoinDocuments(c, h, Join{DiscoveryFile: "/discovery"})
	}
	if c.RunsHAProxy(h) {
		_, balancer = templates.BalancerFiles(c, h, templates.Balancer{Interface: "found later", CAPEM: []byte("made later")})
	}
	return nonNil(files, join, balancer)
}

func nonNil(errs ...error) []error {
	return slices.DeleteFunc(errs, func(err error) bool { return err == nil })
}

func checkReserved(c *inventory.Cluster) []error {
	var errs []error
	for _, r := range reserved {
		value, _, _ := unstructured.NestedFieldNoCopy(c.Spec.Kubeadm.ClusterConfiguration, r.path...) // nil for a wrong shape
		kept := c.IsAdopted() && r.path[0] == "clusterName" || inventory.IsOwnValue(strings.Join(r.path, "."), value)
		if !kept && fields.Has(c.Spec.Kubeadm.ClusterConfiguration, r.path) {
			errs = append(errs, fmt.Errorf("spec.kubeadm.clusterConfiguration.%s: cannot be set here: %s", strings.Join(r.path, "."), r.use))
		}
	}
	return errs
}

// validateInit decodes the documents as kubeadm on the host will, defaults
// and validates them. It asks nothing of this machine or of the network: the
// version is a plain release, the socket, the node's name and its address are given.
func validateInit(c *inventory.Cluster, h inventory.Host, o Init) error {
	docs, err := InitDocuments(c, h, o)
	if err != nil {
		return err
	}
	if docs, err = withoutRemovedGates(docs); err != nil {
		return err
	}
	if err := kubeadmconfig.ValidateConfig(docs, false, false); err != nil {
		return fmt.Errorf("%s: kubeadm refuses what would be generated for init: %w", h.Name, err)
	}
	return nil
}

// validateJoin validates by way of the objects: kubeadm looks for the
// discovery file on the disk of the machine that validates
// (ValidateDiscoveryKubeConfigPath), so a URL stands in for it.
func validateJoin(c *inventory.Cluster, h inventory.Host, j Join) error {
	if j.DiscoveryFile == "" {
		return errors.New("no discovery file")
	}
	j.DiscoveryFile = "https://discovery.invalid"
	m, err := joinConfiguration(c, h, j)
	if err != nil {
		return err
	}
	external := &v1beta4.JoinConfiguration{}
	if err := fields.Strict("JoinConfiguration", m, external); err != nil {
		return err
	}
	scheme.Scheme.Default(external)
	internal := &kubeadm.JoinConfiguration{}
	if err := scheme.Scheme.Convert(external, internal, nil); err != nil {
		return fmt.Errorf("convert JoinConfiguration: %w", err)
	}
	if err := kubeadmconfig.SetJoinDynamicDefaults(internal, true); err != nil {
		return err
	}
	return validation.ValidateJoinConfiguration(internal).ToAggregate()
}
