package addresses

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
)

// usersFiles often have addresses, and are not ours to change.
var usersFiles = []string{"/etc/hosts", "/etc/fstab", "/etc/exports", "/etc/resolv.conf", "/etc/default/kubelet", "/etc/sysconfig/kubelet"}

// announce says what moves, and what else has the old addresses.
func (c *change) announce() phase.Phase {
	return phase.Phase{Name: "moves", Gate: []phase.Check{{Name: "what has the old addresses", Run: func(ctx context.Context) error {
		var lines []string
		for _, ih := range c.where(func(h movedHost) bool { return len(h.former) > 0 }) {
			lines = append(lines, fmt.Sprintf("%s: from %s to %s", ih.Name, strings.Join(texts(c.hosts[ih.Name].former), ", "), strings.Join(texts(ih.IPs()), ", ")))
		}
		phase.Tell(ctx, strings.Join(append(lines, "the endpoint is "+c.Endpoint()), "\n"))
		if c.rebuild != nil {
			phase.Tell(ctx, "warning: if these hosts are copies of a cluster that runs elsewhere, both will share their CAs and the places of their backups")
		}
		phase.Tell(ctx, c.leftovers(ctx, c.rebuild == nil)+"check also MetalLB's pools, Ceph's monitors, DNS records, firewalls and an external balancer")
		return nil
	}}}}
}

// report searches the objects that an outage has hidden from the plan, and names the next commands.
func (c *change) report() phase.Phase {
	return phase.Phase{Name: "report", Gate: []phase.Check{{Name: "the report", Run: func(ctx context.Context) error {
		text := c.leftovers(ctx, true) + "the cluster runs at its new addresses; ha-install kubeconfig INVENTORY gives a kubeconfig for " + c.Endpoint()
		if c.rebuild != nil {
			text += "\neach master keeps its old data in " + layout.EtcdMemberDir + ".ha-install-*; delete that when you no longer need it"
		}
		if absent := slices.Sorted(maps.Keys(c.LeftOut())); len(absent) > 0 {
			text += "\nleft out: " + strings.Join(absent, ", ") + "; ha-install status INVENTORY says how each returns"
		}
		for _, f := range c.Admission().Findings {
			if f.State > gatekeeper.Reset {
				text += "\nnext: " + f.Command.String()
			}
		}
		if !c.applies() {
			text += "\nafterwards, run ha-install apply INVENTORY, which updates the timers and the proxy settings"
		}
		phase.Tell(ctx, text)
		return nil
	}}}}
}

// mentionsFormer ignores an address that another host has taken over.
func (c *change) mentionsFormer(text []byte) bool {
	for _, h := range c.hosts {
		h.former = slices.DeleteFunc(slices.Clone(h.former), func(ip netip.Addr) bool {
			return !bytes.Contains(text, []byte(ip.String())) || slices.ContainsFunc(c.Cluster.Spec.Hosts, func(ih inventory.Host) bool { return ih.IP() == ip })
		})
		if len(h.former) > 0 && !bytes.Equal(h.renumbered(text), text) {
			return true
		}
	}
	return false
}

// leftovers returns lines of warnings, or "".
func (c *change) leftovers(ctx context.Context, withAPI bool) (text string) {
	var found []string
	all, err := session.Gather(ctx, c.Session, c.Cluster.Spec.Hosts, func(ctx context.Context, _ inventory.Host, h host.Host) (map[string][]byte, error) {
		return system.ReadAll(ctx, h, usersFiles...)
	})
	for _, file := range usersFiles {
		if on := slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return !c.mentionsFormer(all[name][file]) }); len(on) > 0 {
			found = append(found, file+" on "+strings.Join(on, ", "))
		}
	}
	if withAPI {
		objects, unread := session.FromAPI(c.view(c.where(movedHost.serves)).Session, c.objectsWithFormer)(ctx)
		found, err = append(found, objects...), errors.Join(err, unread)
	}
	if len(found) > 0 {
		text = "warning: these have an old address, and are yours to change:\n  " + strings.Join(found, "\n  ") + "\n"
	}
	if err != nil {
		text += "warning: the search for old addresses is incomplete: " + err.Error() + "\n"
	}
	return text
}

// searched are the collections in which users write addresses.
var searched = []string{
	"/api/v1/persistentvolumes", "/api/v1/services", "/api/v1/configmaps", "/apis/storage.k8s.io/v1/storageclasses", "/apis/networking.k8s.io/v1/networkpolicies",
	"/apis/apps/v1/deployments", "/apis/apps/v1/statefulsets", "/apis/apps/v1/daemonsets", "/apis/batch/v1/cronjobs",
}

func (c *change) objectsWithFormer(ctx context.Context, client *kube.Client) (found []string, _ error) {
	for _, collection := range searched {
		body, err := client.CoreV1().RESTClient().Get().AbsPath(collection).SetHeader("Accept", "application/json").DoRaw(ctx)
		var list struct{ Items []json.RawMessage }
		if err = cmp.Or(err, json.Unmarshal(body, &list)); err != nil {
			return found, err
		}
		for _, item := range list.Items {
			var object metav1.PartialObjectMetadata
			if text := bytes.ReplaceAll(item, []byte(`\n`), []byte(" ")); c.mentionsFormer(text) && json.Unmarshal(item, &object) == nil && object.Name != layout.KubeadmConfigMap {
				found = append(found, path.Base(collection)+" "+path.Join(object.Namespace, object.Name))
			}
		}
	}
	return found, nil
}
