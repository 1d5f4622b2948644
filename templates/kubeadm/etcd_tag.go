package kubeadm

import (
	"k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm/v1beta4"
	"k8s.io/kubernetes/cmd/kubeadm/app/util"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/templates"
)

// EtcdChoice is the etcd that kubeadm's documents name.
type EtcdChoice struct {
	Kubernetes string // the release that they are for
	Tag        string // "" for kubeadm's own
}

// IsOwn reports whether ha-install has chosen the tag, and not a person or kubeadm.
func (e EtcdChoice) IsOwn() bool { return templates.IsOwnEtcdTag(e.Kubernetes, e.Tag) }

// EtcdIn reads the choice from kubeadm's documents or ConfigMap.
func EtcdIn(documents []byte) (EtcdChoice, error) {
	byKind, err := util.SplitConfigDocuments(documents)
	if err != nil {
		return EtcdChoice{}, err
	}
	var doc v1beta4.ClusterConfiguration
	if err := yaml.Unmarshal(byKind[v1beta4.SchemeGroupVersion.WithKind("ClusterConfiguration")], &doc); err != nil {
		return EtcdChoice{}, err
	}
	choice := EtcdChoice{Kubernetes: doc.KubernetesVersion}
	if doc.Etcd.Local != nil {
		choice.Tag = doc.Etcd.Local.ImageTag
	}
	return choice, nil
}
