// Package repoint writes the inventory's endpoint or networks into what kubeadm gave earlier ones:
// its documents, its ConfigMaps and kubeconfigs. It keeps all else in them.
package repoint

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

const separator = "\n---\n"

type clusterConfiguration struct {
	Networking                 struct{ ServiceSubnet string }
	Kind, ControlPlaneEndpoint string
	APIServer                  struct{ CertSANs []string }
}

// EndpointIn returns the "host:port" of a ClusterConfiguration, or "" if it has none.
func EndpointIn(document []byte) string {
	var config clusterConfiguration
	if yaml.Unmarshal(document, &config) != nil || config.ControlPlaneEndpoint == "" {
		return ""
	}
	return kubeadm.WithDefaultPort(config.ControlPlaneEndpoint)
}

// WantedNames returns the certSANs that the inventory gives the API servers.
func WantedNames(c *inventory.Cluster) ([]string, error) {
	document, err := kubeadm.ClusterConfiguration(c, true)
	if err != nil {
		return nil, err
	}
	var config clusterConfiguration
	err = yaml.Unmarshal(document, &config)
	return config.APIServer.CertSANs, err
}

// Documents returns kubeadm's documents with the endpoint of c and its names, or nil if they have both.
func Documents(c *inventory.Cluster, content []byte) ([]byte, error) {
	wanted, err := WantedNames(c)
	if err != nil {
		return nil, err
	}
	documents := bytes.Split(content, []byte(separator))
	for i, document := range documents {
		var is clusterConfiguration
		if err := yaml.Unmarshal(document, &is); err != nil {
			return nil, err
		}
		names := mergeNames(is.APIServer.CertSANs, wanted, c.Spec.LoadBalancer.DNSName)
		if is.Kind != "ClusterConfiguration" || EndpointIn(document) == c.Spec.Endpoint.Address() && slices.Equal(names, is.APIServer.CertSANs) {
			continue
		}
		if documents[i], err = withEndpoint(document, c.Spec.Endpoint.Address(), names); err != nil {
			return nil, err
		}
		return append(bytes.TrimRight(bytes.Join(documents, []byte(separator)), "\n"), '\n'), nil
	}
	return nil, nil
}

func withEndpoint(document []byte, endpoint string, names []string) ([]byte, error) {
	var config map[string]any
	if err := yaml.Unmarshal(document, &config); err != nil {
		return nil, err
	}
	server, _ := config["apiServer"].(map[string]any)
	if server == nil {
		server = map[string]any{}
	}
	config["controlPlaneEndpoint"], config["apiServer"], server["certSANs"] = endpoint, server, names
	edited, err := yaml.Marshal(config)
	return bytes.TrimRight(edited, "\n"), err
}

// mergeNames replaces the names that ha-install chooses, which end with the loopback address. Those
// after it are the user's, and only an upgrade adds or removes them, except for dnsName.
func mergeNames(had, wanted []string, dnsName string) []string {
	split := func(names []string) (own, users []string) {
		end := slices.Index(names, inventory.LocalEndpointHost) + 1
		return names[:end], names[end:]
	}
	own, wantedByUser := split(wanted)
	_, hadByUser := split(had)
	names := slices.Clone(own)
	for _, name := range slices.Concat(hadByUser, wantedByUser) {
		if (name == dnsName || slices.Contains(had, name)) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// Kubeconfig returns a kubeconfig with endpoint in place of each "host:port" that is stale, or nil
// if none is.
func Kubeconfig(content []byte, endpoint string, stale func(server string) bool) ([]byte, error) {
	config, err := clientcmd.Load(content)
	if err != nil {
		return nil, errors.New("it is not a kubeconfig") // the parser's error may quote a key
	}
	changed := false
	for _, cluster := range config.Clusters {
		if server := strings.TrimPrefix(cluster.Server, "https://"); server != endpoint && stale(server) {
			cluster.Server, changed = "https://"+endpoint, true
		}
	}
	if !changed {
		return nil, nil
	}
	return clientcmd.Write(*config)
}
