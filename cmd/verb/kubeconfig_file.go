package verb

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/report/kubeconfig"
)

// mergeKubeconfig adds config's entries to the file and makes its context current.
// It replaces the file atomically. It renames config's entries if their names belong to another cluster there.
func mergeKubeconfig(file string, config *clientcmdapi.Config) error {
	existing, err := usertext.ConfigLimit.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	merged, err := decodeKubeconfig(existing)
	if err != nil {
		return fmt.Errorf("did not change %s: %w\nrun: fix the file, or name another with --file", file, err)
	}
	kubeconfig.AvoidOtherClusters(config, merged)
	dropFormerMasters(merged, config)
	for name, v := range config.Clusters {
		merged.Clusters[name] = v
	}
	for name, v := range config.AuthInfos {
		merged.AuthInfos[name] = v
	}
	for name, v := range config.Contexts {
		merged.Contexts[name] = v
	}
	merged.CurrentContext = config.CurrentContext
	data, err := clientcmd.Write(*merged)
	if err != nil {
		return err
	}
	return cli.WriteFile(file, data)
}

// dropFormerMasters deletes the contexts that an earlier run made for single masters, and that config
// lacks. It knows them by their names, their user and their port, and keeps every other.
func dropFormerMasters(file, config *clientcmdapi.Config) {
	current := config.Contexts[config.CurrentContext]
	if current == nil {
		return
	}
	for name, c := range file.Contexts {
		master, named := strings.CutPrefix(name, config.CurrentContext+"-")
		cluster := file.Clusters[c.Cluster]
		if !named || config.Contexts[name] != nil || c.Cluster != current.Cluster+"-"+master || c.AuthInfo != current.AuthInfo ||
			cluster == nil || !strings.HasSuffix(cluster.Server, ":"+layout.APIPort) {
			continue
		}
		delete(file.Contexts, name)
		if !slices.ContainsFunc(slices.Collect(maps.Values(file.Contexts)), func(other *clientcmdapi.Context) bool { return other.Cluster == c.Cluster }) {
			delete(file.Clusters, c.Cluster)
		}
	}
}

// decodeKubeconfig refuses what client-go would read only in part: writing
// that back would lose the user's other credentials.
func decodeKubeconfig(data []byte) (*clientcmdapi.Config, error) {
	text, err := usertext.Decode(data)
	if err != nil {
		return nil, err
	}
	docs, err := usertext.YAML(text)
	keys, values := docs.Pasted()
	switch {
	case err != nil:
		return nil, err
	case len(docs) == 0:
		return clientcmdapi.NewConfig(), nil
	case len(keys) > 0:
		return nil, keys[0]
	case len(docs) > 1:
		return nil, fmt.Errorf("line %d: a second document, which kubectl ignores; move it to its own file", docs[1].Line)
	case docs.Joined() != nil:
		return nil, docs.Joined()
	}
	config, err := clientcmd.Load(text)
	if err != nil && len(values) > 0 {
		return nil, fmt.Errorf("%w; %w", err, values[0])
	}
	return config, err
}

// writeKubeconfig writes config to file, or to standard output for "-".
func writeKubeconfig(c *cobra.Command, file string, config *clientcmdapi.Config, overwrite bool) error {
	data, err := clientcmd.Write(*config)
	switch {
	case err != nil:
		return err
	case file == "-":
		_, err = redact.Unwrap(c.OutOrStdout()).Write(data)
		return err
	case overwrite:
		return cli.WriteFile(file, data)
	}
	return cli.WriteNewFile(file, data)
}
