package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/hostlist"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/run/session"
)

// ReadHostList reads another tool's file, or standard input for "-", for an inventory in the directory base.
func ReadHostList(c *cobra.Command, file, base string) (hostlist.Source, error) {
	s, err := usertext.Cancelable(c.Context(), func() (s hostlist.Source, err error) {
		if file != "-" {
			return hostlist.Open(file, base)
		}
		s.Name = "standard input"
		if s.Dir, err = hostlist.PathFrom(base, "."); err == nil {
			s.Data, err = usertext.HostListLimit.Read(s.Name, c.InOrStdin())
		}
		return s, err
	})
	if errors.Is(err, usertext.ErrTooLarge) || errors.Is(err, fs.ErrNotExist) {
		err = &exitcode.InvalidError{Err: err}
	}
	return s, err
}

// parseInventory is inventory.Parse with spec.hostsFrom. Another tool's file gets one error, which quotes nothing of it.
func parseInventory(file string, data []byte) (*inventory.Cluster, []inventory.Issue, error) {
	cluster, warnings, err := hostlist.ParseInventory(file, data)
	if err == nil {
		registerSecrets(file, cluster)
		return cluster, warnings, nil
	}
	if wrong, is := errors.AsType[*inventory.Errors](err); is && wrong.Read != nil {
		registerSecrets(file, wrong.Read)
	}
	if err := hostlist.RefuseKubeadm(file, data); err != nil {
		return nil, nil, err
	}
	if format := hostlist.Recognize(data); format != "" {
		return nil, nil, inventory.Join(inventory.Issue{
			File: file, Line: 1, Column: 1, Message: fmt.Sprintf("this is %s, not an inventory of ha-install", format),
			Hint: fmt.Sprintf("`ha-install init --from %s %s` writes one", Path(file), nameBeside(file)),
		})
	}
	return nil, warnings, err
}

func registerSecrets(file string, cluster *inventory.Cluster) {
	path, _ := filepath.Abs(file) // without a working directory, the verb fails later
	redact.Exempt(file, path)
	inputs.RegisterSecrets(&session.Session{Cluster: cluster, BaseDir: filepath.Dir(path)})
}

// nameBeside suggests a name for the inventory. Ansible's own is often called inventory.yaml.
func nameBeside(file string) string {
	if filepath.Clean(file) == "inventory.yaml" {
		return "cluster.yaml"
	}
	return "inventory.yaml"
}
