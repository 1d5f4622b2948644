package status

import (
	"context"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/internal/handedit"
	"github.com/ha-install/ha-install/provision/internal/parallel"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/node"
)

// editedConfigMaps passes over one that it cannot read: a cluster may do without kube-proxy, and other checks judge the API.
func editedConfigMaps(ctx context.Context, client *kube.Client, configs *handedit.Configs) []handedit.Finding {
	found := parallel.Map([]node.ComponentConfig{node.KubeletConfigMap, node.KubeProxyConfigMap}, func(m node.ComponentConfig) []handedit.Finding {
		if cm, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, m.ConfigMap, metav1.GetOptions{}); err == nil {
			return configs.Beyond("the ConfigMap "+m.ConfigMap, m.Group, []byte(cm.Data[m.Key]))
		}
		return nil
	})
	return slices.Concat(found...)
}

func (c *evaluation) undoneByUpgrade(edits []handedit.Finding) (texts []string) {
	if inMotion(c.st.found) || c.st.found.Superseded != nil {
		return nil
	}
	for _, f := range edits {
		texts = append(texts, f.String()+"; to drop them, run ha-install upgrade --accept-config INVENTORY")
	}
	return texts
}
