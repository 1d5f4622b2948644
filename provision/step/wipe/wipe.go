// Package wipe deletes a cluster's keys, credentials, data and logs from a host that has left it. It first moves
// the backups that no other host has to this machine, and leaves alone what other hosts share.
package wipe

import (
	"context"
	"embed"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/run/session"
)

//go:embed *.sh
var scripts embed.FS

var (
	findScript   = shell.Script(scripts, "wipe/find.sh", nil)
	deleteScript = shell.Script(scripts, "wipe/delete.sh", nil)
	sizesScript  = shell.Script(scripts, "wipe/sizes.sh", nil)
)

// Leaver is a host that has been cleaned. The caller has proved that the cluster's keys and data are safe elsewhere.
type Leaver struct {
	Session   *session.Session // it has the host and those that stay
	Host      inventory.Host
	Staying   []inventory.Host // the masters that go on
	Directory string           // of the backups on this machine
}

// Phase deletes the host's secrets.
func (l Leaver) Phase() phase.Phase {
	return phase.Phase{
		Name: "wipe", Host: l.Host.Name,
		Done: func(ctx context.Context) (bool, error) {
			secrets, err := l.findSecrets(ctx)
			if err != nil || slices.ContainsFunc(secrets, func(e entry) bool { return !e.mounted }) {
				return false, err
			}
			held, err := l.findBackups(ctx)
			return len(held.paths) == 0, err
		},
		Do: l.wipe,
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeClean, Name: l.Host.Name,
			Text: "the cluster's keys, credentials, data and logs are deleted; backups that only it has move to this machine first",
		}),
	}
}

func (l Leaver) wipe(ctx context.Context) error {
	held, err := l.findBackups(ctx)
	if err == nil {
		err = l.rescue(ctx, &held)
	}
	if err != nil {
		return fmt.Errorf("saving the backups that only %s has: %w\n"+
			"nothing was deleted there; run the same command again, with another --backup-directory or with --keep-secrets", l.Host.Name, err)
	}
	secrets, err := l.findSecrets(ctx)
	if err != nil {
		return err
	}
	doomed := held.paths
	for _, e := range secrets {
		if e.mounted {
			held.left = append(held.left, e.path+", which is not only on its own disk")
		} else {
			doomed = append(doomed, e.path)
		}
	}
	remove := append([]string{"sh", "-c", deleteScript, "wipe"}, doomed...)
	if err := system.RunAll(ctx, l.Session.On(l.Host.Name), remove); err != nil {
		return err
	}
	text := l.Host.Name + ": deleted the cluster's keys, credentials, data and logs, with all that was moved aside"
	if len(held.left) > 0 {
		text += "\n  It keeps " + strings.Join(held.left, "\n  It keeps ")
	}
	phase.Tell(ctx, text)
	return nil
}

// Kept says what hosts hold that are not wiped, and why.
func Kept(hosts []inventory.Host, why string) string {
	return fmt.Sprintf("the cluster's secrets stay on %s, because %s\n  Erase the disks before you give them away. Keys and data are in "+
		"/etc/kubernetes%s, /var/lib/etcd%[3]s and /var/lib/ha-install.", strings.Join(inventory.HostNames(hosts), ", "), why, aside)
}

// Unreachable says what a dead host still holds, and how to make that worthless.
func Unreachable(ih inventory.Host) string {
	const logins = "the passwords of the registries and the proxy"
	if ih.Role == inventory.RoleControlPlane {
		return ih.Name + " could not be wiped. Its disk holds the CAs' keys, the keys for Secrets and service accounts, etcd's data,\n" +
			"  backups with their identity, the credentials of the backups' destinations, and " + logins + ".\n" +
			"  Erase that disk. If you cannot, change those passwords and your Secrets, and run these, each again with --finish:\n" +
			"    ha-install certs rotate-ca INVENTORY\n" +
			"    ha-install certs rotate-encryption-key INVENTORY\n" +
			"    ha-install certs rotate-service-account-key INVENTORY"
	}
	return ih.Name + " could not be wiped. Its disk holds its kubelet's key, its pods' logs, and " + logins + ".\n" +
		"  Erase that disk. If you cannot, change those passwords, and run this, and again with --finish:\n" +
		"    ha-install certs rotate-ca INVENTORY"
}
