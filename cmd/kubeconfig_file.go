package cmd

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/spf13/cobra"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/inventory/usertext"
)

// mergeKubeconfig adds config's entries to the file and makes its context current.
// It replaces the file atomically.
func mergeKubeconfig(file string, config *clientcmdapi.Config) error {
	existing, err := usertext.ConfigLimit.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	merged, err := decodeKubeconfig(existing)
	if err != nil {
		return fmt.Errorf("did not change %s: %w\nrun: fix the file, or name another with --file", file, err)
	}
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
		_, err = c.OutOrStdout().Write(data)
		return err
	case overwrite:
		return cli.WriteFile(file, data)
	}
	return cli.WriteNewFile(file, data)
}
