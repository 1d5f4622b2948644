package fidelity

import (
	"context"
	"path"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/report/status"
)

// Renewal returns the claims about a master that renews its own certificates. They restart its controllers.
func Renewal() []Claim {
	return []Claim{{"a controller is older than its rewritten kubeconfig until it is restarted, and the other stays", nil, func(ctx context.Context, s *Scene) string {
		ih, _ := s.Cluster.HostByName(s.Host.Name())
		unread := func() (files []string) {
			all, _, err := status.ReadCertificateFiles(ctx, s.Host, ih)
			if err != nil {
				return []string{seen(err)}
			}
			for _, c := range all {
				if c.Restart != "" && path.Ext(c.File) == ".conf" {
					files = append(files, path.Base(c.File))
				}
			}
			return files
		}
		s.Pause(3 * time.Second) // times on a host have whole seconds
		for _, file := range []string{"/etc/kubernetes/controller-manager.conf", "/etc/kubernetes/scheduler.conf"} {
			s.put(ctx, file, 0o600, s.read(ctx, file)+"\n")
		}
		all := unread()
		for _, component := range []string{certs.Scheduler, certs.ControllerManager} {
			err := kubehost.RunStep(ctx, s.Host, "fidelity-controllers", nil, "sh", "-c", shell.Text("renew/controllers.sh"), "sh", ih.Name, component)
			all = append(append(all, seen(err)), unread()...)
		}
		return strings.Join(all, " ")
	}, "controller-manager.conf scheduler.conf done controller-manager.conf done"}}
}
