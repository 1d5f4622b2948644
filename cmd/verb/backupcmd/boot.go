package backupcmd

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup/boot"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/run/session"
)

const bootHelp = `--boot also test-restores the newest backup on this machine. It starts the bundle's
etcd and kube-apiserver in a temporary directory, on loopback, with temporary keys.
The API server has the cluster's feature gates, and can call nobody but that etcd.
Once /readyz passes, it counts all objects by kind, and with --namespaces by
namespace. It then stops and removes everything, even if this command is killed.
Reading Secrets needs the encryption-at-rest key: pass --identity or
--passphrase-file. --bundle overrides the inventory's bundle; it must be of the
backup's release or newer.`

// bootFlags configure a test restore on this machine.
type bootFlags struct {
	on, prove  bool
	bundle     string
	namespaces bool
}

func (f *bootFlags) add(c *cobra.Command) {
	c.Flags().BoolVar(&f.on, "boot", false, "test-restore the newest backup into a local etcd and API server, and count the objects")
	c.Flags().BoolVar(&f.prove, "prove", false, "like --boot, but from each place alone; fail unless each would bring the cluster back")
	c.Flags().StringVar(&f.bundle, "bundle", "", "with --boot: the bundle that provides etcd and kube-apiserver (default: the inventory's)")
	_ = c.MarkFlagFilename("bundle") // cannot fail: the flag exists
	c.Flags().BoolVar(&f.namespaces, "namespaces", false, "with --boot: count by namespace, too")
}

// bundlePath is the bundle to boot from; "" without --boot.
func (f *bootFlags) bundlePath(c *cobra.Command, cluster *inventory.Cluster, base string) (string, error) {
	switch {
	case f.prove:
		return bundleToBoot(c, "--prove", f.bundle, cluster, base)
	case !f.on && (f.bundle != "" || f.namespaces):
		return "", &exitcode.UsageError{Err: errors.New("--bundle and --namespaces require --boot")}
	case !f.on:
		return "", nil
	}
	return bundleToBoot(c, "--boot", f.bundle, cluster, base)
}

// bundleToBoot returns the named bundle, or the inventory's. cluster may be nil.
func bundleToBoot(c *cobra.Command, who, named string, cluster *inventory.Cluster, base string) (string, error) {
	switch {
	case named != "":
		return named, nil
	case cluster != nil && cluster.Spec.Software.Source == inventory.SourceUpstream:
		return inputs.LocalBundle(c.Context(), &session.Session{Cluster: cluster, BaseDir: base, Log: c.ErrOrStderr()})
	case cluster == nil || cluster.Spec.Software.Bundle == "":
		return "", &exitcode.UsageError{Err: errors.New(who + " needs a bundle with etcd and kube-apiserver; name it with --bundle")}
	case filepath.IsAbs(cluster.Spec.Software.Bundle):
		return cluster.Spec.Software.Bundle, nil
	}
	return filepath.Join(base, cluster.Spec.Software.Bundle), nil
}

// bootOptions print the progress of a boot to standard error. cluster may be nil.
func bootOptions(c *cobra.Command, cluster *inventory.Cluster) boot.Options {
	o := boot.Options{Tell: func(text string) { fmt.Fprintln(c.ErrOrStderr(), text) }}
	if cluster != nil {
		o.APIServerArgs = cluster.Spec.Kubeadm.ExtraArgs("apiServer")
	}
	return o
}

// testRestore runs the test restore.
func testRestore(c *cobra.Command, o boot.Options) (boot.Result, error) {
	r, err := boot.Boot(c.Context(), o)
	if err != nil {
		return r, fmt.Errorf("boot %s: %w", o.Backup.Path, err)
	}
	return r, nil
}
