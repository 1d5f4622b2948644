package wipe

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/step/snapshot/onmasters"
	"github.com/ha-install/ha-install/templates"
)

const (
	aside          = ".ha-install-*"
	keptKubernetes = hostfiles.KeptDir + templates.KubernetesDir
	keptAPIServer  = hostfiles.KeptDir + templates.APIServerDir
)

// places match where a cleaned host may still have keys, credentials or the cluster's data. None has a tenant's
// volume. What was moved aside may be a link, so its content comes first.
var places = []string{
	templates.KubernetesDir + aside + "/pki", templates.KubernetesDir + aside + "/*.conf", templates.KubernetesDir + aside,
	kubehost.EtcdDir + aside + "/member*", kubehost.EtcdDir + aside + "/restore-*", kubehost.EtcdDir + aside + "/survivor",
	kubehost.EtcdDir + aside,
	layout.EtcdMemberDir + aside, kubehost.EtcdDir + "/restore-*", kubehost.EtcdDir + "/survivor", // in a mount point
	"/var/lib/kubelet/pki",
	"/var/lib/containerd/*" + aside, "/var/lib/containerd/*/*" + aside, // with the variables of former containers
	templates.AuditLogDir, "/var/log/pods", "/var/log/containers",
	keptKubernetes + "?*", keptKubernetes + "/*", keptKubernetes + "/.[!.]*", keptAPIServer + "/*", keptAPIServer + "/.[!.]*",
	hostfiles.KeptDir + "/var/lib/kubelet/pki*",
	layout.StateDir + "/*", layout.StateDir + "/.[!.]*",
	path.Dir(backup.IdentityPath) + "/*", path.Dir(backup.IdentityPath) + "/.[!.]*",
}

// harmless are the only entries of layout.StateDir that stay, so that a new kind of secret there needs no new pattern.
var harmless = []string{
	layout.MarkerFile, layout.AdoptedFile, host.LockDir, host.JournalDir, host.ToolDir, layout.StateDir + "/held-packages",
	hostfiles.KeptDir,                      // it has the only copies of the owner's files
	templates.BackupDir, onmasters.KeptDir, // they may have the backups of other clusters
}

// isPolicy reports whether a path is the kept copy of a policy, or their directory. An owner may have edited those, and they
// hold no secret.
func isPolicy(p string) bool {
	original, _, _ := strings.Cut(strings.TrimPrefix(p, hostfiles.KeptDir), strings.TrimSuffix(aside, "*"))
	return p == keptAPIServer || original == templates.AuditPolicyPath || original == templates.AdmissionConfigPath
}

// logins match the files of proxies and registries, with their copies and interrupted uploads. Those without
// our header are the owner's.
func logins() (patterns []string) {
	for _, file := range []string{templates.ProxyPath, templates.RegistryConfigDir + "/*/hosts.toml"} {
		patterns = append(patterns, file, hostfiles.KeptDir+file+aside, path.Dir(file)+"/."+path.Base(file)+"*")
	}
	return patterns
}

// entry is a file, or a directory with content.
type entry struct {
	path     string
	identity string // the same on two hosts only if they see the same file
	mounted  bool   // it is not on the host's own disk, or something is mounted below it
}

func find(ctx context.Context, h host.Reader, patterns ...string) (found []entry, _ error) {
	out, err := h.Query(ctx, append([]string{"sh", "-c", findScript, "wipe-find"}, patterns...)...)
	for line := range strings.Lines(string(out)) {
		if f := strings.SplitN(strings.TrimSuffix(line, "\n"), " ", 3); len(f) == 3 && path.IsAbs(f[2]) {
			found = append(found, entry{path: f[2], identity: f[1], mounted: f[0] != "own"})
		}
	}
	return found, err
}

// findSecrets returns all but the backups.
func (l Leaver) findSecrets(ctx context.Context) ([]entry, error) {
	h := l.Session.On(l.Host.Name)
	found, err := find(ctx, h, places...)
	if err != nil {
		return nil, err
	}
	found = slices.DeleteFunc(found, func(e entry) bool {
		lastIdentity := len(l.Staying) == 0 && strings.HasPrefix(e.path, backup.IdentityPath+".") // this machine could not keep it
		return lastIdentity || slices.Contains(harmless, e.path) || isPolicy(e.path)
	})
	ours, err := hostfiles.OursBut(ctx, h, logins(), nil)
	for _, file := range ours {
		found = append(found, entry{path: file})
	}
	return found, err
}
