package apply

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/check/drift"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/hostpkg"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/staticpod"
	"github.com/ha-install/ha-install/provision/remote/look"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
	"github.com/ha-install/ha-install/templates"
)

// asks notes the questions of a run that finds nothing to do. It leaves out ctr, which hangs on a stopped
// containerd. The suite "declaration" counts the commands that remain.
func asks(ctx context.Context, k *node.Kit, ih inventory.Host, q *look.Questions) {
	d, err := k.Declared(ctx, ih)
	if err != nil {
		return
	}
	d.NoteFiles(ctx, q)
	d.NoteSteps(ctx, q)
	_, _ = node.ReadHostFacts(ctx, q)
	q.Paths = append(q.Paths, templates.HAProxyConfigPath, kubehost.DiscoveryFile)
	if k.Bundle != nil {
		_, _ = hostpkg.For(d.Release.Family).Missing(ctx, q, nil)
		items, _ := k.ItemsOf(ctx, ih)
		for _, item := range items {
			if item.Dest != "" {
				q.Paths = append(q.Paths, item.Dest)
			}
		}
	}
	if ih.Role == inventory.RoleLoadBalancer {
		return
	}
	_, _ = podnetwork.ReadLinks(ctx, k.Cluster, q)
	_, _ = declared.ReadLive(ctx, q, k.Cluster)
	_, _ = hostfiles.OursBut(ctx, q, templates.EgressPatterns(), nil)
	q.Files = append(q.Files, node.ClusterCAFile, certs.KubeletServer)
	drift.NoteEdits(q, ih)
	upgrade.NoteSettings(ctx, q, k.Cluster, ih)
	if ih.Role == inventory.RoleControlPlane {
		_, _ = staticpod.Read(ctx, q, ih)
		_, _ = q.Query(ctx, "sh", "-c", controlplane.EtcdCommandScript)
		q.Paths = append(q.Paths, previousAuthentication)
		q.Files = append(q.Files, layout.EtcdManifest, kubehost.PKIDir+"/apiserver.crt")
	}
}
