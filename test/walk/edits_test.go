package walk

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"testing"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/templates/fields"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func (o *Operator) editFile(name, path, old, next string) {
	o.t.Helper()
	h := o.World.Host(name)
	o.editsByHand = true
	if !bytes.Contains(h.Files[path].Content, []byte(old)) {
		o.t.Fatalf("%s lacks %q", path, old)
	}
	h.Put(path, h.Files[path].Mode, strings.Replace(string(h.Files[path].Content), old, next, 1))
}

func TestNoUpgradeDropsAnEditUnasked(t *testing.T) {
	t.Parallel()
	const command = "    - kube-apiserver\n"
	var rows []sequence
	for _, row := range []struct{ name, path, old, next, want string }{
		{"a flag", layout.APIServerManifest, command, command + "    - --event-ttl=2h\n", `clusterConfiguration.apiServer: {"extraArgs":[{"name":"event-ttl","value":"2h"}]}`},
		{"a secret", layout.APIServerManifest, "resources: {}", "env: [{name: LOGIN, value: hush}]", `{"name":"LOGIN","value":"COPY-FROM-THE-HOST"}`},
		{"a deleted flag", layout.APIServerManifest, "    - --profiling=false\n", "", "(no --profiling)"},
		{"a limit", layout.EtcdManifest, "resources: {}", "resources: {limits: {memory: 2Gi}}", "resources.limits.memory"},
		{"a kubelet's field", kubehost.KubeletConfig, "kind:", "maxPods: 250\nkind:", `kubeletConfiguration: {"maxPods":250}`},
		{"a kubelet's flag", "/var/lib/kubelet/kubeadm-flags.env", "--node-ip", "--v=4 --node-ip", `{"kubeletArgs":[{"name":"v","value":"4"}]}`},
	} {
		rows = append(rows, sequence{row.name, threeMasters, func(_ *testing.T, o *Operator) {
			o.editFile("cp-2", row.path, row.old, row.next)
			o.says("status", o.warnings(), row.want)
			o.must("apply INVENTORY")
			o.says("apply", o.Said, row.want)
			o.refuses("upgrade INVENTORY", edited(o.Current(), func(c *inventory.Cluster) { c.Spec.Kubernetes.Version = clusters.WantedVersion }), row.want, "--accept-config")
		}})
	}
	takeAll(t, append(rows, sequence{"the printed lines keep it", threeMasters, func(t *testing.T, o *Operator) {
		o.editFile("cp-1", layout.APIServerManifest, command, command+"    - --event-ttl=2h\n")
		var lines map[string]any
		if err := yaml.Unmarshal([]byte(regexp.MustCompile(`apiServer: \{.*\}`).FindString(o.warnings())), &lines); err != nil {
			t.Fatal(err)
		}
		o.Edit(func(c *inventory.Cluster) {
			c.Spec.Kubeadm.ClusterConfiguration = fields.Merge(c.Spec.Kubeadm.ClusterConfiguration, lines)
		})
		o.must("upgrade INVENTORY")
		o.says("the manifest", string(o.World.Host("cp-1").Files[layout.APIServerManifest].Content), "--event-ttl=2h")
	}}))
}

func TestRestoreEndsABypassOfWebhooksThatItsBackupHas(t *testing.T) {
	t.Parallel()
	const kind = "validatingwebhookconfigurations"
	takeAll(t, []sequence{{"in place", threeMasters, func(t *testing.T, o *Operator) {
		o.World.API.Set(kind, "", "policy", admissionv1.ValidatingWebhookConfiguration{Webhooks: []admissionv1.ValidatingWebhook{{
			MatchConditions: []admissionv1.MatchCondition{{Name: "the-users-own"}, {Name: "ha-install.io/restore"}},
		}}})
		o.must("restore INVENTORY --from " + o.Backup())
		if now := fmt.Sprint(o.World.API.Get(kind, "", "policy")); strings.Contains(now, "ha-install.io/restore") || !strings.Contains(now, "the-users-own") {
			t.Errorf("the webhook is %s", now)
		}
	}}})
}
