package adopt

import (
	"context"
	"embed"
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/check/drift"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

//go:embed *.sh
var scripts embed.FS

var renderScript = shell.Script(scripts, "adopt/render.sh", nil)

// findEdits compares a master's static pods with the inventory's.
func findEdits(ctx context.Context, c *inventory.Cluster, f *foundHost) (map[string]drift.Edit, error) {
	documents, env, err := documentsWithoutEnv(c, f.Host)
	if err != nil {
		return nil, err
	}
	out, err := f.conn.Query(ctx, "sh", "-c", renderScript, "render", string(documents))
	if err != nil {
		return nil, err
	}
	pods, err := drift.Pods(out)
	if err != nil {
		return nil, err
	}
	edits := map[string]drift.Edit{}
	for _, wanted := range pods {
		component := wanted.Name
		wanted.Spec.Containers[0].Env = append(wanted.Spec.Containers[0].Env, env[component]...)
		if wanted, err = drift.Patched(wanted, c.Spec.Adopted.Patches[component]); err != nil {
			return nil, fmt.Errorf("spec.adopted.patches.%s: %w", component, err)
		}
		if is, there := f.pods[component]; there {
			if edits[component], err = drift.Compare(wanted, is); err != nil {
				return nil, err
			}
		}
	}
	return edits, nil
}

// documentsWithoutEnv separates the components' variables, which may be secret, from the documents that go into an argument.
func documentsWithoutEnv(c *inventory.Cluster, ih inventory.Host) ([]byte, map[string][]corev1.EnvVar, error) {
	plain := *c
	plain.Spec.Adopted = &inventory.Adoption{}
	plain.Spec.Kubeadm.ClusterConfiguration = drift.Object(c.Spec.Kubeadm.ClusterConfiguration)
	env := map[string][]corev1.EnvVar{}
	for component, path := range drift.Sections {
		section := objectAt(plain.Spec.Kubeadm.ClusterConfiguration, path...)
		var own []corev1.EnvVar
		convert(section["extraEnvs"], &own)
		env[component] = own
		delete(section, "extraEnvs")
	}
	documents, err := kubeadm.InitDocuments(&plain, ih, kubeadm.Init{Unpatched: true})
	return documents, env, err
}

// convert copies between types with the same JSON form. The values were all decoded or validated before.
func convert(from, to any) {
	data, _ := json.Marshal(from)
	_ = json.Unmarshal(data, to)
}

// objectAt returns the nested object, and creates it if need be.
func objectAt(m map[string]any, path ...string) map[string]any {
	for _, key := range path {
		inner, there := m[key].(map[string]any)
		if !there {
			inner = map[string]any{}
			m[key] = inner
		}
		m = inner
	}
	return m
}
