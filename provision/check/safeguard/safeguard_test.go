package safeguard

import (
	"context"
	"io/fs"
	"strings"
	"testing"

	apiserverv1 "k8s.io/apiserver/pkg/apis/apiserver/v1"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// cluster returns an inventory with the given apiServer section, in YAML's flow style.
func cluster(t *testing.T, adopted, apiServer string) *inventory.Cluster {
	t.Helper()
	c, _, err := inventory.Parse("i.yaml", []byte(`apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata: {name: test}
spec:
  kubernetes: {version: v1.36.3}
  endpoint: {host: 198.51.100.100}
  loadBalancer: {mode: external}
  hosts: [{name: cp-1, role: control-plane, address: 198.51.100.21}]
  adopted: `+adopted+`
  kubeadm: {clusterConfiguration: {apiServer: `+apiServer+`}}
`))
	if err != nil {
		t.Fatal(err)
	}
	return c.WithDefaults(inventory.Defaults{}) // with them, an empty section removes nothing
}

// args writes NAME=VALUE pairs as an apiServer section.
func args(pairs string) string {
	var items []string
	for pair := range strings.FieldsSeq(pairs) {
		name, value, _ := strings.Cut(pair, "=")
		items = append(items, "{name: "+name+", value: '"+value+"'}")
	}
	return "{extraArgs: [" + strings.Join(items, ", ") + "]}"
}

func TestWhichEditsAreRefused(t *testing.T) {
	const ours, audited = "{}", "audit-policy-file=/p audit-log-path=/l"
	const patched = "{patches: {kube-apiserver: {spec: {containers: [{name: kube-apiserver, args: [--encryption-provider-config, /e]}]}}}}"
	for _, row := range []struct{ about, adopted, runs, wants, refusal string }{
		{"nothing changes", "", ours, ours, ""},
		{"the last flag is commented out", "", args("v=2"), "{extraArgs: null}", "encryption at rest, the audit log, admission control\nwhy: i.yaml:10: spec.kubeadm.clusterConfiguration.apiServer.extraArgs is empty"},
		{"the list is empty", "", ours, "{extraArgs: []}", "run: delete the line of the empty section"},
		{"the section is empty", "", ours, "null", "clusterConfiguration.apiServer is empty"},
		{"the cluster was made with an empty section", "", "{extraArgs: null}", "{extraArgs: null}", ""},
		{"such a cluster gains the safeguards", "", "null", ours, ""},
		{"encryption is turned off explicitly", "", ours, args("encryption-provider-config="), "cannot read the encrypted Secrets"},
		{"also with underscores", "", ours, args("encryption_provider_config="), "cannot read the encrypted Secrets"},
		{"audit and admission are turned off explicitly", "", ours, args("audit-policy-file= admission-control-config-file="), ""},
		{"an adopted cluster loses its policy", "{}", args(audited), args("audit-log-path=/l"), `keep {name: audit-policy-file, value: /p}`},
		{"or its log", "{}", args(audited), args("audit-policy-file=/p"), "audit events go nowhere"},
		{"its log moves to a webhook", "{}", args(audited), args("audit-policy-file=/p audit-webhook-config-file=/w"), ""},
		{"it turns audit off explicitly", "{}", args(audited), args("audit-policy-file="), ""},
		{"its plugins are commented out", "{}", args("enable-admission-plugins=NodeRestriction,AlwaysPullImages"), "{extraArgs: null}", "only the default admission plugins"},
		{"its encryption is commented out", "{}", args("encryption-provider-config=/e v=2"), args("v=2"), "keep {name: encryption-provider-config, value: /e}"},
		{"a patch has its encryption", patched, args("encryption-provider-config=/e"), ours, ""},
	} {
		stored, err := kubeadm.ClusterConfiguration(cluster(t, row.adopted, row.runs), true)
		if err != nil {
			t.Fatal(err)
		}
		err = BeforeRestore(cluster(t, row.adopted, row.wants), stored)
		if (err == nil) != (row.refusal == "") || err != nil && !strings.Contains(err.Error(), row.refusal) {
			t.Errorf("%s: got %v, want %q", row.about, err, row.refusal)
		}
	}
}

func TestABackupWithTheOlderFormOfFlags(t *testing.T) {
	err := BeforeRestore(cluster(t, "", "null"), []byte("apiServer: {extraArgs: {encryption-provider-config: /e}}"))
	if err == nil || !strings.Contains(err.Error(), encryptionAtRest) {
		t.Errorf("got %v", err)
	}
}

const (
	oldKey = "{secretbox: {keys: [{name: key1, secret: b2xk}]}}"
	newKey = "{aescbc: {keys: [{name: key2, secret: bmV3}]}}"
	none   = "{identity: {}}"
)

func encrypts(resources string, providers ...string) string {
	return "{resources: [{resources: [" + resources + "], providers: [" + strings.Join(providers, ", ") + "]}]}"
}

func TestWhichEncryptionFilesMayFollow(t *testing.T) {
	ours := encrypts("secrets", oldKey, none)
	for _, row := range []struct{ about, runs, wants, why string }{
		{"a new key comes first", ours, encrypts("secrets", newKey, oldKey), ""},
		{"all resources are encrypted", ours, encrypts("'*.*'", oldKey, none), ""},
		{"the core group is encrypted", ours, encrypts("'*.'", oldKey, none), ""},
		{"the key is missing", ours, encrypts("secrets", newKey, none), `lacks the secretbox key "key1"`},
		{"the key has another value", ours, strings.Replace(ours, "b2xk", "eHh4", 1), `lacks the secretbox key "key1"`},
		{"nothing is encrypted any more", ours, encrypts("secrets", none, oldKey), "does not encrypt secrets"},
		{"only other resources are", ours, encrypts("configmaps", oldKey), "does not encrypt secrets"},
		{"plain data becomes unreadable", encrypts("secrets", none), encrypts("secrets", newKey), "lacks the provider identity"},
	} {
		var runs, wants apiserverv1.EncryptionConfiguration
		if yaml.Unmarshal([]byte(row.runs), &runs) != nil || yaml.Unmarshal([]byte(row.wants), &wants) != nil {
			t.Fatalf("%s: not YAML", row.about)
		}
		if why := weakened(runs, wants); (why == "") != (row.why == "") || !strings.Contains(why, row.why) || strings.Contains(why, "b2xk") {
			t.Errorf("%s: got %q, want %q", row.about, why, row.why)
		}
	}
}

type hostFiles struct {
	host.Reader
	files map[string]string
}

func (h hostFiles) ReadFile(_ context.Context, name string) ([]byte, error) {
	if text, there := h.files[name]; there {
		return []byte(text), nil
	}
	return nil, fs.ErrNotExist
}

func TestEncryptionFilesAreFoundThroughTheVolumes(t *testing.T) {
	running, err := fromManifest([]byte(`spec:
  containers:
  - command: [kube-apiserver, --encryption-provider-config=/etc/kubernetes/apiserver/encryption.yaml]
    volumeMounts: [{name: a, mountPath: /etc/kubernetes/apiserver}]
  volumes: [{name: a, hostPath: {path: /etc/kubernetes/apiserver}}]`))
	if err != nil {
		t.Fatal(err)
	}
	h := hostFiles{files: map[string]string{
		"/etc/kubernetes/apiserver/encryption.yaml": encrypts("secrets", oldKey, none),
		"/etc/kubernetes/pki/more.yaml":             encrypts("secrets", newKey, oldKey),
		"/etc/kubernetes/pki/broken.yaml":           "resources: b2xk",
		"/srv/encryption.yaml":                      encrypts("secrets", newKey),
	}}
	for section, want := range map[string]string{
		"{}": "",
		args("encryption-provider-config=/etc/kubernetes/pki/more.yaml"):                    "",
		args("encryption-provider-config=/etc/kubernetes/pki/none.yaml"):                    "none.yaml does not exist",
		args("encryption-provider-config=/etc/kubernetes/pki/broken.yaml"):                  "is not an EncryptionConfiguration",
		"{extraVolumes: [{name: b, hostPath: /srv, mountPath: /etc/kubernetes/apiserver}]}": "/srv/encryption.yaml would replace /etc/kubernetes/apiserver/encryption.yaml, but it lacks",
	} {
		wanted, err := wantedBy(cluster(t, "", section))
		if err != nil {
			t.Fatal(err)
		}
		if why, err := compareEncryptionFiles(t.Context(), h, running, wanted.apiServer); err != nil || (why == "") != (want == "") || !strings.Contains(why, want) {
			t.Errorf("%s: got %q and %v, want %q", section, why, err, want)
		}
	}
}
