package walk

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func (o *Operator) warnings() string { return strings.Join(o.Status(o.Current()).Warnings, "\n") }

func TestEachDeclaredItemIsMissedAndBroughtBack(t *testing.T) {
	t.Parallel()
	var rows []sequence
	for _, name := range []string{"lb-2", "cp-2", "w-1"} {
		rows = append(rows, sequence{name, threeMasters, func(t *testing.T, o *Operator) {
			ih, _ := o.Current().HostByName(name)
			items, err := status.Declared(o.Current(), ih)
			if err != nil || len(items) < 10 {
				t.Fatalf("%d items, and %v", len(items), err)
			}
			usual := o.warnings()
			for _, item := range items {
				// The simulator's bundle has no other image of the declaration. The suite declaration damages those.
				absent := item.Kind == "image" && !strings.HasPrefix(sim.PauseImage, item.Name)
				file := o.World.Host(name).Files[item.Name]
				if err := o.Damage(name, string(item.Kind), item.Name); (err != nil) != absent {
					t.Fatalf("damaging the %s %s: %v", item.Kind, item.Name, err)
				} else if absent {
					continue
				}
				said := o.warnings()
				o.says("status", said, item.Name+" is")
				if item.Vital && item.Kind != "kernel setting" {
					o.refuses("reboot INVENTORY "+name, o.Current(), item.Name)
				}
				if writtenByKubeadm(ih, item.Name) {
					o.says("status", said, "run there as root: ")
					o.World.Host(name).Files[item.Name] = file
				} else {
					o.says("status", said, "run ha-install apply INVENTORY")
					o.must("apply INVENTORY")
				}
				if now := o.warnings(); now != usual {
					t.Fatalf("%s is not back:\n%s", item.Name, now)
				}
			}
		}})
	}
	takeAll(t, rows)
}

func TestEachDeclaredItemThatABootNeedsIsBroughtBackAfterOne(t *testing.T) {
	t.Parallel()
	var rows []sequence
	c := threeMasters.inventory()
	for _, name := range []string{"lb-2", "cp-2", "w-1"} {
		items, err := status.Declared(c, clusters.Host(c, name))
		if err != nil {
			t.Fatal(err)
		}
		for _, item := range items {
			// The simulator's pods start without images, and one file stands for containerd and its helpers.
			standsIn := item.Kind == "program" && path.Base(sim.ProgramFile(item.Name)) != item.Name
			if !item.Vital || item.Kind == "image" || standsIn {
				continue
			}
			rows = append(rows, sequence{fmt.Sprint(name, " ", item.Kind, " ", path.Base(item.Name)), threeMasters, func(t *testing.T, o *Operator) {
				if err := o.Damage(name, string(item.Kind), item.Name); err != nil {
					t.Fatal(err)
				}
				o.PowerOff(name)
				o.PowerOn(name)
				o.mendByHand()
			}})
		}
	}
	takeAll(t, rows)
}

func TestNoDeclaredItemIsMissedOnANewCluster(t *testing.T) {
	t.Parallel()
	var rows []sequence
	for _, l := range Layouts {
		rows = append(rows, sequence{l.String(), l, func(t *testing.T, o *Operator) {
			if said := o.warnings(); regexp.MustCompile(`(?m)^(lb|cp|w)-\d: `).MatchString(said) {
				t.Error(said)
			}
		}})
	}
	takeAll(t, rows)
}

func TestDeclaredFilesBesideThoseOfOthers(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{
		{"a later file turns forwarding off", threeMasters, func(_ *testing.T, o *Operator) {
			o.World.Host("w-1").Put("/etc/sysctl.d/99-cis.conf", 0o644, "net.ipv4.conf.all.forwarding = 0\n")
			o.refuses("reboot INVENTORY w-1", o.Current(), "99-cis.conf turns net.ipv4.ip_forward off")
			o.World.Host("w-1").Put("/etc/sysctl.d/99-zz.conf", 0o644, "net.ipv4.ip_forward=1\n")
			o.must("reboot INVENTORY w-1")
		}},
		{"a kubelet loses its own configuration", threeMasters, func(_ *testing.T, o *Operator) {
			o.Edit(func(c *inventory.Cluster) {
				c.Spec.Hosts[slices.Index(inventory.HostNames(c.Spec.Hosts), "w-1")].KubeletConfiguration = map[string]any{"maxPods": 50}
			})
			o.must("reboot INVENTORY w-1", "upgrade INVENTORY")
			o.World.Host("w-1").Forget(templates.KubeletDropInRoot)
			o.refuses("reboot INVENTORY w-1", o.Current(), templates.KubeletDropInRoot, "run ha-install upgrade INVENTORY")
			o.must("upgrade INVENTORY", "reboot INVENTORY w-1")
		}},
		{"kube-proxy is deleted", threeMasters, func(t *testing.T, o *Operator) {
			o.World.API.Remove("daemonsets", "kube-system", "kube-proxy")
			o.says("status", o.warnings(), "the DaemonSet of kube-proxy is missing")
			if o.World.API.Remove("configmaps", "kube-system", "kube-proxy"); strings.Contains(o.warnings(), "kube-proxy") {
				t.Error(o.warnings())
			}
		}},
		{"a worker without its config.yaml is not bare", threeMasters, func(t *testing.T, o *Operator) {
			h := o.World.Host("w-1")
			delete(h.Files, kubehost.KubeletConfig)
			if facts, err := node.ReadHostFacts(t.Context(), o.connect().On("w-1")); err != nil || !facts.Node {
				t.Errorf("it counts as no node, so apply would change it beside all bare hosts: %v", err)
			}
			o.must("apply INVENTORY")
		}},
		{"an edit is named, and stops no reboot", threeMasters, func(_ *testing.T, o *Operator) {
			o.World.Host("w-1").Put("/etc/crictl.yaml", 0o644, "debug: true\n")
			o.says("status", o.warnings(), "w-1: /etc/crictl.yaml is not what the inventory gives it")
			o.must("reboot INVENTORY w-1")
		}},
	})
}
