package fidelity

import (
	"context"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
)

// loads returns the claim about the script that measures a master's work on its data.
func loads() Claim {
	return Claim{"etcd and the API server each have memory, mapped pages and reads; etcd has its database open", nil, func(ctx context.Context, s *Scene) string {
		ih, _ := s.Cluster.HostByName(s.Host.Name())
		out, end := s.query(ctx, "sh", "-c", shell.Text("gate/load.sh"), "sh", layout.EtcdArgument(ih), layout.APIArgument(ih))
		var all []string
		for line := range strings.Lines(out) {
			if f := strings.Fields(line); f[2] != "0" || f[1] == "read" { // the page cache may have had everything
				all = append(all, strings.Join(slices.Delete(f, 2, 3), " "))
			}
		}
		slices.Sort(all)
		return strings.Join(all, ", ") + "; " + end
	}, "etcd file db, etcd mapped, etcd memory, etcd read, kube-apiserver mapped, kube-apiserver memory, kube-apiserver read; done"}
}

// preloads returns the claim about the script that reads the database into the page cache.
func preloads() Claim {
	return Claim{"the database is read, and nothing is printed", []string{"sh ... ha-install-preload"}, func(ctx context.Context, s *Scene) string {
		out, end := s.query(ctx, "sh", "-c", session.PreloadScript, "ha-install-preload", layout.EtcdMemberDir+"/snap/db")
		return out + end
	}, "done"}
}
