package kubeadm

import (
	"bytes"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/util/version"
	kubeproxyv1alpha1 "k8s.io/kube-proxy/config/v1alpha1"
	kubeadmapi "k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm"
	"k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm/v1beta4"
	"k8s.io/kubernetes/cmd/kubeadm/app/util"
	kubeadmconfig "k8s.io/kubernetes/cmd/kubeadm/app/util/config"
	"sigs.k8s.io/yaml"
)

// One kubeadm library stands in for the kubeadm of every supported minor. This file covers
// the differences between them.

// removedGates maps kubeadm's own feature gates to the minor that removed them.
var removedGates = map[string]uint{"NodeLocalCRISocket": 37, "PublicKeysECDSA": 37}

// defaultProxyMode is what kube-proxy uses without a mode. kubeadm stores it from 1.37 on.
const defaultProxyMode = "iptables"

// withoutRemovedGates drops the gates that the documents' own kubeadm accepts and the
// library does not.
func withoutRemovedGates(documents []byte) ([]byte, error) {
	byKind, err := util.SplitConfigDocuments(documents)
	if err != nil {
		return nil, err
	}
	kind := v1beta4.SchemeGroupVersion.WithKind("ClusterConfiguration")
	var doc v1beta4.ClusterConfiguration
	if err := yaml.Unmarshal(byKind[kind], &doc); err != nil || len(doc.FeatureGates) == 0 {
		return documents, err
	}
	release, err := version.ParseSemantic(doc.KubernetesVersion)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(doc.FeatureGates, func(name string, _ bool) bool { return release.Minor() < removedGates[name] })
	if byKind[kind], err = yaml.Marshal(doc); err != nil {
		return nil, err
	}
	return bytes.Join(slices.Collect(maps.Values(byKind)), []byte("\n---\n")), nil
}

// load applies kubeadm's defaults to documents, except for kube-proxy's mode.
func load(documents []byte) (*kubeadmapi.InitConfiguration, error) {
	documents, err := withoutRemovedGates(documents)
	if err != nil {
		return nil, err
	}
	config, err := kubeadmconfig.BytesToInitConfiguration(documents, true)
	if err != nil {
		return nil, err
	}
	byKind, err := util.SplitConfigDocuments(documents)
	if err != nil {
		return nil, err
	}
	var given kubeproxyv1alpha1.KubeProxyConfiguration
	if err := yaml.Unmarshal(byKind[kubeproxyv1alpha1.SchemeGroupVersion.WithKind("KubeProxyConfiguration")], &given); err != nil {
		return nil, err
	}
	if proxy, there := config.ComponentConfigs[KubeProxyGroup]; there {
		proxy.Get().(*kubeproxyv1alpha1.KubeProxyConfiguration).Mode = given.Mode
	}
	return config, nil
}

// ignoreDefaultMode clears a running kube-proxy's mode if it only spells out the default.
func ignoreDefaultMode(group string, running, wanted map[string]any) {
	if group == KubeProxyGroup && running["mode"] == defaultProxyMode && unset(wanted["mode"]) {
		running["mode"] = ""
	}
}
