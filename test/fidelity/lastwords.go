package fidelity

import (
	"context"
	"regexp"
	"strings"

	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/status"
)

var componentState = regexp.MustCompile(`(?m)^(component|installed|alive|LoadState|ActiveState)=.*`)

func logsAreFound() Claim {
	return Claim{"a running static pod is found by its log, and a unit that is not installed says so", nil, func(ctx context.Context, s *Scene) string {
		out, end := s.query(ctx, "sh", "-c", status.LastWordsScript, "sh", "pod=etcd", "pod=kube-scheduler", "pod=none", "unit=kubelet", "unit=keepalived")
		return strings.Join(append(componentState.FindAllString(out, -1), end), " ")
	}, "component=etcd installed=yes alive=yes component=kube-scheduler installed=yes alive=yes component=none " +
		"component=kubelet LoadState=loaded ActiveState=active component=keepalived LoadState=not-found ActiveState=inactive done"}
}

var nodeState = regexp.MustCompile(`(?m)^(?:(LoadState=.*|ActiveState=.*|readonly=.*)|disk=[0-9a-f]+(?: [0-9]+){5} (/|/var/lib/[a-z]+)|aside=[0-9]+\t(.*/fidelity.*))$`)

func dataDirectoriesAreFound() Claim {
	return Claim{"a master lists the file systems of its data directories, and what was moved aside", nil, func(ctx context.Context, s *Scene) string {
		const moved = "/etc/cni/net.d/fidelity.ha-install-1"
		if _, err := s.Host.Upload(ctx, host.File{Path: moved, Mode: 0o600, Content: []byte("old")}); err != nil {
			return seen(err)
		}
		out, end := s.query(ctx, "sh", "-c", status.NodeProbeScript, "sh", layout.EtcdManifest, "/var/lib/etcd")
		var all []string
		for _, m := range nodeState.FindAllStringSubmatch(out, -1) {
			all = append(all, m[1]+m[2]+m[3])
		}
		_, err := s.Host.Run(ctx, host.Command{Argv: []string{"rm", "-f", moved}})
		return strings.Join(append(all, end, seen(err)), " ")
	}, "LoadState=loaded ActiveState=active / /var/lib/etcd /var/lib/kubelet /var/lib/containerd /etc/cni/net.d/fidelity.ha-install-1 done done"}
}
