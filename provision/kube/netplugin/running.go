package netplugin

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"golang.org/x/sync/errgroup"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/templates/cilium"
	"github.com/ha-install/ha-install/templates/flannel"
)

// MigrateCommand moves a cluster from flannel to Cilium, or adds IPv6.
const MigrateCommand = "ha-install migrate network INVENTORY"

// IfHostIsLost ends the advice to resume a migration, which needs every host.
const IfHostIsLost = ". If a host is lost, first replace it, or remove it from the cluster and from the inventory"

// The Secret in kube-system that records an addon or a pod network's chart.
const (
	RecordPrefix = "ha-install-addon-"
	RecordKey    = "record.json"
)

// Running says which of ha-install's pod networks a cluster has. It has both during a migration.
type Running struct {
	Flannel *flannel.Backend // nil without flannel
	Cilium  bool
}

// WithFlannel adds a flannel whose settings are not known.
func (r Running) WithFlannel() Running {
	r.Flannel = &flannel.Backend{}
	return r
}

// ReadRunning asks for both at once.
func ReadRunning(ctx context.Context, client *kube.Client) (r Running, _ error) {
	var both errgroup.Group
	both.Go(func() (err error) {
		r.Flannel, err = ReadFlannel(ctx, client)
		return err
	})
	both.Go(func() (err error) {
		r.Cilium, err = HasRelease(ctx, client, cilium.Release)
		return err
	})
	err := both.Wait()
	return r, err
}

// ReadFlannel returns nil if the cluster has no flannel of ours.
func ReadFlannel(ctx context.Context, client *kube.Client) (*flannel.Backend, error) {
	cm, err := client.CoreV1().ConfigMaps(flannel.Namespace).Get(ctx, flannel.ConfigMap, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var running struct{ Backend flannel.Backend }
	_ = json.Unmarshal([]byte(cm.Data[flannel.ConfigKey]), &running) // then no vxlan runs, and the phase "network" writes it again
	return &running.Backend, nil
}

// HasRelease reports whether ha-install has installed a chart as the pod network, and not as an addon.
func HasRelease(ctx context.Context, client *kube.Client, release string) (bool, error) {
	secret, err := client.CoreV1().Secrets(metav1.NamespaceSystem).Get(ctx, RecordPrefix+release, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	var record struct{ Network bool }
	return err == nil && json.Unmarshal(secret.Data[RecordKey], &record) == nil && record.Network, err // package addons reports a damaged one
}

// Conflict says why installing the plugin would put a second pod network on the nodes, or returns nil.
func (r Running) Conflict(plugin inventory.CNIPlugin) *failure.ConflictError {
	switch {
	case r.Flannel != nil && r.Cilium:
		return &failure.ConflictError{
			What: "the move from flannel to Cilium was interrupted", Why: "the nodes may differ in their pod network",
			Run: MigrateCommand + ". With plugin: cilium it goes on, and with plugin: flannel it goes back" + IfHostIsLost,
		}
	case r.Flannel != nil && plugin == inventory.CNICilium:
		return &failure.ConflictError{
			What: "the cluster has flannel, the inventory wants Cilium", Why: "pods must leave a node before it changes its pod network",
			Run: MigrateCommand + ", which moves one node at a time",
		}
	case r.Cilium && plugin == inventory.CNIFlannel:
		return &failure.ConflictError{
			What: "the cluster has Cilium, the inventory wants flannel", Why: "ha-install cannot move a cluster in that direction",
			Run: "the same command with spec.network.cni.plugin: cilium",
		}
	}
	return nil
}

// FlannelPortConflict refuses another port, or returns nil. flannel reads it when it starts, so each node
// would drop out of the pod network at its next reboot.
func FlannelPortConflict(running *flannel.Backend, wanted int) *failure.ConflictError {
	if wanted == 0 || running == nil || running.Type != inventory.CNIBackendVXLAN {
		return nil
	}
	is := cmp.Or(running.Port, inventory.DefaultOverlayPort)
	if is == wanted {
		return nil
	}
	return &failure.ConflictError{
		What: fmt.Sprintf("the pod network uses UDP port %d, the inventory wants %d", is, wanted),
		Why:  "nodes with different ports cannot reach each other, so a change interrupts all pod traffic",
		Run: fmt.Sprintf("the same command with spec.network.cni.port: %d. To change it anyway: kubectl delete namespace %s, then ha-install apply INVENTORY",
			is, flannel.Namespace),
	}
}

// CiliumConflict refuses differences in the settings in which all agents must agree, or returns nil.
func CiliumConflict(differ []string) *failure.ConflictError {
	if len(differ) == 0 {
		return nil
	}
	return &failure.ConflictError{
		What: "the inventory changes what a running Cilium cannot change", Why: strings.Join(differ, "\n     "),
		Run: "the same command with these fields as the cluster has them; or keep Cilium as an addon, with plugin: none",
	}
}
