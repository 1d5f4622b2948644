package upgrade

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
)

// From this minor on, the kubelet needs a runtime that reports its cgroup driver, which containerd 1
// cannot. That was announced for 1.38, whose getCgroupDriverFromCRI still falls back.
const needsContainerd2Minor = 39

// runtimesFit refuses a release whose kubelet would not start on a host that keeps its own containerd.
func (u *clusterUpgrade) runtimesFit() phase.Check {
	return phase.Check{Name: "the container runtimes", Run: func(ctx context.Context) error {
		to := u.last().Cluster.Spec.Kubernetes.Version
		keepOwn := slices.DeleteFunc(inventory.HostNames(u.Remaining(u.Cluster.Nodes())), func(name string) bool { return u.Bundle != nil && !u.Facts[name].Adopted })
		if len(keepOwn) == 0 || !needsContainerd2(to) {
			return nil
		}
		nodes, err := session.FetchNodes(ctx, u.Session)
		if err != nil {
			return err
		}
		return refuseContainerd1(to, keepOwn, nodes)
	}}
}

func needsContainerd2(release string) bool {
	v, err := version.ParseSemantic(release)
	return err == nil && v.Minor() >= needsContainerd2Minor
}

// refuseContainerd1 spares a Node that already runs the release, so an interrupted upgrade can finish.
func refuseContainerd1(to string, hosts []string, nodes []corev1.Node) error {
	var old []string
	for _, n := range nodes {
		if info := n.Status.NodeInfo; slices.Contains(hosts, n.Name) && info.KubeletVersion != to &&
			strings.HasPrefix(strings.Replace(info.ContainerRuntimeVersion, "://v", "://", 1), "containerd://1.") {
			old = append(old, n.Name)
		}
	}
	if len(old) == 0 {
		return nil
	}
	return &failure.ConflictError{
		What: "containerd 1 runs on " + strings.Join(old, ", "),
		Why:  "the kubelet of " + to + " needs containerd 2, and ha-install does not replace the containerd of these hosts",
		Run:  "drain each of them and upgrade its containerd, then run the same command again",
	}
}
