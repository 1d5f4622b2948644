// Package drift finds the settings in which a cluster differs from the inventory.
// It names fields and leaves out their values, which may be secret.
package drift

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// ControlPlane returns the fields in which a ClusterConfiguration, or kubeadm's documents, differ from the inventory.
// It leaves out those that only a migration changes, and names that a certificate must gain.
func ControlPlane(c *inventory.Cluster, running []byte) ([]string, error) {
	document, err := kubeadm.ClusterConfiguration(c, true)
	if err != nil {
		return nil, err
	}
	var both [2]map[string]any
	for i, of := range [][]byte{running, document} {
		settings, err := kubeadm.ControlPlaneSettings(of)
		if err != nil {
			return nil, err
		}
		var object map[string]any
		if err := yaml.Unmarshal(settings, &object); err != nil {
			return nil, err
		}
		both[i] = flatten(object)
	}
	is, will := both[0], both[1]
	all := maps.Clone(is)
	maps.Copy(all, will)
	if etcd, err := kubeadm.EtcdIn(running); err == nil && etcd.IsOwn() { // no inventory has set it
		delete(all, "etcd.local.imageTag")
	}
	paths := slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(path string) bool {
		return reflect.DeepEqual(is[path], will[path]) || path == "controlPlaneEndpoint" || strings.HasPrefix(path, "networking.")
	})
	names, err := RemovedSANs(c, running)
	for _, name := range names {
		paths = append(paths, "apiServer.certSANs["+name+"]")
	}
	return paths, err
}

// flatten returns a document's values by path, such as apiServer.extraArgs[profiling]. A list whose
// items have no names is one value.
func flatten(document map[string]any) map[string]any {
	values := map[string]any{}
	for key, value := range document {
		switch value := value.(type) {
		case nil:
		case map[string]any:
			for below, v := range flatten(value) {
				values[key+"."+below] = v
			}
		case []any:
			for _, item := range value {
				path := key
				if object, _ := item.(map[string]any); object["name"] != nil {
					path = fmt.Sprintf("%s[%v]", key, object["name"])
				}
				items, _ := values[path].([]any)
				values[path] = append(items, item)
			}
		default:
			values[key] = value
		}
	}
	return values
}

// lastOwnSAN ends the names that ha-install gives every API server. The inventory's follow.
const lastOwnSAN = "127.0.0.1"

// RemovedSANs returns the certSANs that an earlier inventory had, according to kubeadm's documents
// of that time. The names of former masters do not count: they are no reason for a restart.
func RemovedSANs(c *inventory.Cluster, documents []byte) ([]string, error) {
	document, err := kubeadm.ClusterConfiguration(c, true)
	if err != nil {
		return nil, err
	}
	wanted, err := certSANs(document)
	if err != nil {
		return nil, err
	}
	had, err := certSANs(documents)
	if !c.IsAdopted() {
		had = had[slices.Index(had, lastOwnSAN)+1:]
	}
	return slices.DeleteFunc(had, func(name string) bool { return slices.Contains(wanted, name) }), err
}

func certSANs(documents []byte) ([]string, error) {
	for document := range strings.SplitSeq(string(documents), "\n---\n") {
		var config struct {
			Kind      string
			APIServer struct{ CertSANs []string }
		}
		if err := yaml.Unmarshal([]byte(document), &config); err != nil || config.Kind == "ClusterConfiguration" {
			return config.APIServer.CertSANs, err
		}
	}
	return nil, nil
}
