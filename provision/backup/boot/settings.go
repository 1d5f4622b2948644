package boot

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/machine/layout"
)

// servingFlags decide which kinds and fields an API server serves. The cluster's other flags name its files and peers.
var servingFlags = []string{"feature-gates", "runtime-config"}

// readSettings finds where the cluster stored its objects, and which of them it served.
func (d *drill) readSettings(context.Context) (err error) {
	values := d.Values
	if values == nil {
		isConfig := func(key string) bool { return strings.HasSuffix(key, backup.KubeadmConfigKey) }
		if values, err = backup.Records(filepath.Join(d.Backup.Path, backup.SnapshotFile), isConfig); err != nil {
			return err
		}
	}
	d.prefix = backup.PrefixIn(values, backup.DefaultPrefix)
	args, known := apiServerArgs(values[d.prefix+backup.KubeadmConfigKey])
	if !known {
		args = d.APIServerArgs
	}
	for _, arg := range args {
		if slices.Contains(servingFlags, arg.Name) {
			d.settings = append(d.settings, "--"+arg.Name+"="+arg.Value)
		}
	}
	// An API server does not start with a gate that its release has removed.
	if len(d.settings) > 0 && !sameMinor(d.Backup.Manifest.KubernetesVersion, d.result.Kubernetes) {
		d.Tell("starting without " + strings.Join(d.settings, " ") + ", because the bundle is of another minor version than the backup")
		d.settings = nil
	}
	d.result.Settings = d.settings
	return nil
}

// apiServerArgs reads them from kubeadm's ConfigMap as etcd holds it. It may be missing or encrypted.
func apiServerArgs(stored []byte) (_ []inventory.Arg, known bool) {
	var configMap corev1.ConfigMap
	if _, _, err := scheme.Codecs.UniversalDeserializer().Decode(stored, nil, &configMap); err != nil {
		return nil, false
	}
	var config struct {
		APIServer struct{ ExtraArgs []inventory.Arg }
	}
	text := configMap.Data[layout.KubeadmConfigKey]
	err := yaml.Unmarshal([]byte(text), &config)
	return config.APIServer.ExtraArgs, text != "" && err == nil
}

func sameMinor(a, b string) bool {
	first, errFirst := version.ParseSemantic(a)
	second, errSecond := version.ParseSemantic(b)
	return errFirst == nil && errSecond == nil && first.Minor() == second.Minor()
}

// noEgress sends every connection of the API server but etcd's to a socket that does not exist. Otherwise it would
// call the backup's aggregated APIs and conversion webhooks, whose addresses may lead to production.
const noEgress = `apiVersion: apiserver.k8s.io/v1beta1
kind: EgressSelectorConfiguration
egressSelections:
- name: cluster
  connection: {proxyProtocol: HTTPConnect, transport: {uds: {udsName: %[1]q}}}
- name: controlplane
  connection: {proxyProtocol: HTTPConnect, transport: {uds: {udsName: %[1]q}}}
`

func (d *drill) writeNoEgress() (file string, _ error) {
	file = d.dir.at("egress.yaml")
	return file, os.WriteFile(file, fmt.Appendf(nil, noEgress, d.dir.at("no-network")), 0o600)
}
