package scenario

import (
	"context"
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kubehost"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/reset"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/sim"
)

func ResetAll(ctx context.Context, w *sim.World, c *inventory.Cluster, cut *sim.Cut) error {
	_, err := ResetWith(ctx, w, c, reset.Options{Backup: BackupsIn(w)}, cut)
	return err
}

// ResetWith is `ha-install reset`, and returns what it says.
func ResetWith(ctx context.Context, w *sim.World, c *inventory.Cluster, o reset.Options, cut *sim.Cut) (said string, err error) {
	ctx = w.Begin(ctx, cut)
	site := session.Connect(ctx, c, "", w.Dial)
	defer site.Close()
	site.Operation.Operator = "ops@laptop"
	err = reset.Workflow(o).Run(ctx, site, nil, &phase.Runner{Events: func(e phase.Event) {
		if e.Kind == phase.Notice {
			said += e.Message + "\n"
		}
	}})

	return said, err
}

// AfterReset says what a reset host still has that it must not, or lacks of
// what must be kept; "" for nothing.
func AfterReset(w *sim.World, c *inventory.Cluster) string {
	var bad []string
	for _, ih := range c.Spec.Hosts {
		h := w.Host(ih.Name)
		kept := false
		for p := range h.Files {
			for _, gone := range []string{"/etc/kubernetes/", "/var/lib/etcd/", "/var/lib/kubelet/", layout.MarkerFile, templates.HAProxyConfigPath, templates.KeepalivedPath} {
				if strings.HasPrefix(p, gone) && !strings.Contains(p, ".ha-install-") {
					bad = append(bad, ih.Name+" still has "+p)
				}
			}
			if strings.Contains(p, ".ha-install-") {
				kept = kept || strings.HasPrefix(p, kubehost.EtcdDir)
			}
		}
		if ih.Role == inventory.RoleControlPlane && !kept {
			bad = append(bad, ih.Name+": etcd's data is nowhere")
		}
		if h.Rules != 0 && ih.Role != inventory.RoleLoadBalancer {
			bad = append(bad, ih.Name+": packet filter rules are left")
		}
		for name, u := range h.Units {
			if name != "containerd.service" && name != "systemd-modules-load.service" && (u.Active || u.Enabled) {
				bad = append(bad, fmt.Sprintf("%s: %s is active %t, enabled %t", ih.Name, name, u.Active, u.Enabled))
			}
		}
	}
	return strings.Join(append(bad, w.Lost()...), "; ")
}
