package kubeadm

import (
	"bytes"
	"fmt"
	"slices"

	"k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm/v1beta4"
	"k8s.io/kubernetes/cmd/kubeadm/app/util"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
)

// ExtraSANs returns the extra API server SANs that the inventory sets.
func ExtraSANs(c *inventory.Cluster) []string {
	apiServer, _ := c.Spec.Kubeadm.ClusterConfiguration["apiServer"].(map[string]any)
	list, _ := apiServer["certSANs"].([]any)
	var names []string
	if name := secondName(c); name != "" {
		names = append(names, name)
	}
	for _, name := range list {
		names = append(names, fmt.Sprint(name))
	}
	return names
}

// ControlPlaneSettings extracts the settings of the control plane components from kubeadm's documents
// or ConfigMap. It normalizes them like ComparableConfiguration and omits the SANs.
func ControlPlaneSettings(documents []byte) ([]byte, error) {
	settings, _, err := controlPlaneSettings(documents, false)
	return settings, err
}

// controlPlaneSettings is like ControlPlaneSettings, and also returns the SANs.
func controlPlaneSettings(documents []byte, withoutOwnEtcdTag bool) (settings []byte, names []string, err error) {
	byKind, err := util.SplitConfigDocuments(documents)
	if err != nil {
		return nil, nil, err
	}
	comparable, err := ComparableConfiguration(byKind[v1beta4.SchemeGroupVersion.WithKind("ClusterConfiguration")])
	if err != nil {
		return nil, nil, err
	}
	doc := &v1beta4.ClusterConfiguration{}
	if err := yaml.Unmarshal(comparable, doc); err != nil {
		return nil, nil, err
	}
	names, doc.APIServer.CertSANs = doc.APIServer.CertSANs, nil
	if etcd := doc.Etcd.Local; etcd != nil { // the flag is absent while the first member is alone
		etcd.ExtraArgs = slices.DeleteFunc(etcd.ExtraArgs, func(arg v1beta4.Arg) bool { return arg.Name == "initial-cluster-state" })
	}
	if withoutOwnEtcdTag {
		if choice, err := EtcdIn(documents); err == nil && choice.IsOwn() {
			doc.Etcd.Local.ImageTag = ""
		}
	}
	settings, err = yaml.Marshal(doc)
	return settings, names, err
}

// MatchesDocuments reports whether the running ClusterConfiguration matches the documents. It
// may have fewer SANs, because removing a master drops its names. It may have another
// etcd of ours, because a master that joins gets that of the newest software.
func MatchesDocuments(documents, running []byte) (bool, error) {
	of, given, err := controlPlaneSettings(documents, true)
	if err != nil {
		return false, err
	}
	is, names, err := controlPlaneSettings(running, true)
	foreign := slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(given, name) })
	return !foreign && bytes.Equal(of, is), err
}
