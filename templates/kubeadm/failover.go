package kubeadm

import (
	"strconv"

	"k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm/v1beta4"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates/timing"
)

// shortenTimeouts adds the flags of spec.failover: fast.
func shortenTimeouts(c *inventory.Cluster, doc *v1beta4.ClusterConfiguration) {
	doc.Etcd.Local.ExtraArgs = append(doc.Etcd.Local.ExtraArgs,
		v1beta4.Arg{Name: "election-timeout", Value: strconv.FormatInt(timing.FastElection.Milliseconds(), 10)},
		v1beta4.Arg{Name: "heartbeat-interval", Value: strconv.FormatInt(timing.FastHeartbeat.Milliseconds(), 10)},
	)
	lease := []v1beta4.Arg{
		{Name: "leader-elect-lease-duration", Value: timing.FastLease.String()},
		{Name: "leader-elect-renew-deadline", Value: timing.FastRenewDeadline.String()},
		{Name: "leader-elect-retry-period", Value: timing.FastLeaseRetry.String()},
	}
	doc.ControllerManager.ExtraArgs = append(doc.ControllerManager.ExtraArgs, lease...)
	doc.Scheduler.ExtraArgs = append(doc.Scheduler.ExtraArgs, lease...)
	if c.ProbesEtcd() {
		doc.APIServer.ExtraArgs = append(doc.APIServer.ExtraArgs, v1beta4.Arg{Name: "etcd-readycheck-timeout", Value: timing.FastEtcdReady.String()})
	}
}
