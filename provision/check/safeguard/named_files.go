package safeguard

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/settings"
)

// ForeignFiles returns the masters' files that the inventory's flags name, and that neither ha-install nor kubeadm
// writes. It maps each path to its flag.
func ForeignFiles(c *inventory.Cluster) map[string]string {
	flags := map[string]string{}
	for _, component := range []string{"apiServer", "controllerManager", "scheduler", "etcd.local"} {
		pod := newAPIServer()
		for _, v := range c.Spec.Kubeadm.ExtraVolumes(component) {
			pod.mounts[path.Clean(v.MountPath)] = path.Clean(v.HostPath)
		}
		for _, arg := range c.Spec.Kubeadm.ExtraArgs(component) {
			if !settings.NamesFile(arg) || !path.IsAbs(arg.Value) {
				continue
			}
			if file := cmp.Or(pod.hostPath(arg.Value), path.Clean(arg.Value)); !isWritten(c, file) {
				flags[file] = "--" + arg.Name + " of " + component
			}
		}
	}
	return flags
}

func isWritten(c *inventory.Cluster, file string) bool {
	ours := []string{templates.EncryptionConfigPath, templates.AuditPolicyPath, templates.AdmissionConfigPath, templates.AuthenticationPath}
	return path.Dir(file) == inventory.MasterFilesDir || !c.IsAdopted() && slices.Contains(ours, file) ||
		slices.Contains(pki.Names, strings.TrimPrefix(file, templates.PKIDir+"/")) ||
		slices.Contains(layout.MasterCredentials, file) || slices.Contains(layout.MasterCredentials, strings.TrimSuffix(file, ".key")+".crt")
}

// HaveForeignFiles refuses a flag that names a file which one of the masters lacks. Its component would not start.
func HaveForeignFiles(s *session.Session, masters []inventory.Host) phase.Check {
	return phase.Check{Name: "the files that flags name", Run: func(ctx context.Context) error {
		flags := ForeignFiles(s.Cluster)
		if len(flags) == 0 {
			return nil
		}
		files := slices.Sorted(maps.Keys(flags))
		missing, err := session.Gather(ctx, s, masters, func(ctx context.Context, _ inventory.Host, h host.Host) ([]string, error) {
			return hostfiles.Missing(ctx, h, files)
		})
		var lacks []string
		for _, file := range files {
			without := slices.DeleteFunc(inventory.HostNames(masters), func(name string) bool { return !slices.Contains(missing[name], file) })
			if len(without) > 0 {
				lacks = append(lacks, flags[file]+" needs "+file+", which is missing on "+strings.Join(without, ", "))
			}
		}
		if err != nil || len(lacks) == 0 {
			return err
		}
		return phase.Final(&failure.ConflictError{
			What: "a flag names a file that neither the inventory nor every master has",
			Why:  strings.Join(lacks, "\n     "),
			Run:  "list the file in spec.masterFiles, and point the flag to " + inventory.MasterFilesDir + "/NAME; then the same command again",
		})
	}}
}
