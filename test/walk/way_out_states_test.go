package walk

import (
	"regexp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

// differences have the words by which status names each state that is no operation.
var differences = map[string]string{
	"newer-release":     "too old for the cluster",
	"other-addresses":   "masters have other addresses",
	"former-endpoint":   "but the inventory has",
	"other-endpoint":    "another endpoint than the cluster",
	"other-balancers":   "another VIP than the cluster",
	"other-networks":    "adds IPv6 to a running cluster",
	"other-pod-network": "the inventory wants Cilium",
	"unlisted-master":   "is on no host of the inventory",
}

// withoutWrites are the states in which no client can fill etcd.
var withoutWrites = []string{"address-change", "restore", "reset"}

func interrupted(l Layout, edit func(*Operator), line, phase string) situation {
	return on(l, func(o *Operator) {
		if edit != nil {
			edit(o)
		}
		o.killAfter(line, phase)
	})
}

func after(lines ...string) situation {
	return on(threeMasters, func(o *Operator) { o.must(lines...) })
}

// mistaken is an inventory that only its author can correct.
func mistaken(l Layout, edit func(*Operator)) situation {
	return situation{l, func(o *Operator) func() {
		edit(o)
		return o.usePrinted
	}}
}

func (o *Operator) toCilium() { o.Edit(useCilium) }

func (o *Operator) toDualStack() { o.use(clusters.DualStack(o.Current())) }

func (o *Operator) moveEndpoint() {
	o.toOtherVIP()
	o.must("migrate endpoint INVENTORY")
}

// newerRelease is over once the operator has that release, for which this one then stands.
func newerRelease(o *Operator) func() {
	const file = kubehost.ConfigDir + "/inventory.json"
	record := string(o.World.Host("cp-1").Files[file].Content)
	write := func(content string) {
		for _, ih := range o.Current().ControlPlanes() {
			o.World.Host(ih.Name).Put(file, 0o600, content)
		}
	}
	write(regexp.MustCompile(`"needs": ?\d+`).ReplaceAllString(record, `"needs":999`))
	return func() { write(record) }
}

// states has a way into each state of the gatekeeper's table.
var states = map[string]situation{
	"newer-release":   {threeMasters, newerRelease},
	"other-addresses": on(threeMasters, func(o *Operator) { o.Renumber("cp-3") }),
	"former-endpoint": mistaken(threeMasters, func(o *Operator) {
		o.moveEndpoint()
		o.use(edited(o.Files[0], func(*inventory.Cluster) {}))
	}),
	"other-endpoint": mistaken(threeMasters, (*Operator).toOtherVIP),
	"other-balancers": mistaken(threeMasters, func(o *Operator) {
		o.Edit(func(c *inventory.Cluster) {
			c.Spec.LoadBalancer.VIP = "198.51.100.101"
		})
	}),
	"other-networks":    on(threeMasters, (*Operator).toDualStack),
	"other-pod-network": on(threeMasters, (*Operator).toCilium),
	"unlisted-master":   mistaken(fourMasters, func(o *Operator) { o.Drop("cp-4") }),

	"address-change": interrupted(threeMasters, func(o *Operator) { o.relocate() }, "migrate addresses INVENTORY", "exchange"),
	"restore":        on(threeMasters, func(o *Operator) { o.killAfter("restore INVENTORY --from "+o.Backup(), "exchange") }),
	"reset":          interrupted(threeMasters, nil, "reset INVENTORY", "lb-1: reset"),
	"shutdown": on(threeMasters, func(o *Operator) {
		o.must("shutdown INVENTORY")
		o.powerReturns(nil)
	}),
	"upgrade":         interrupted(threeMasters, (*Operator).toWantedVersion, "upgrade INVENTORY", "cp-2: readmit"),
	"ca-finish":       interrupted(threeMasters, func(o *Operator) { o.must(beginRotation) }, finishRotation, "certificates"),
	"endpoint-change": interrupted(threeMasters, (*Operator).toOtherVIP, "migrate endpoint INVENTORY", "cp-1: names"),
	"add-ipv6":        interrupted(threeMasters, (*Operator).toDualStack, "migrate network INVENTORY", "cp-2: readmit"),
	"move-to-cilium":  interrupted(threeMasters, (*Operator).toCilium, "migrate network INVENTORY", "w-1: uncordon"),
	"reboot":          interrupted(threeMasters, nil, "reboot INVENTORY", "record"),

	"ca-rotation":         after(beginRotation),
	"endpoint-moved":      on(threeMasters, (*Operator).moveEndpoint),
	"secrets-key":         after("certs rotate-encryption-key INVENTORY"),
	"service-account-key": after("certs rotate-service-account-key INVENTORY"),
	"reversible-upgrade": on(threeMasters, func(o *Operator) {
		o.toWantedVersion()
		o.must("upgrade --reversible INVENTORY")
	}),
	"master-out-of-service": after("maintenance begin INVENTORY cp-3"),
	"out-of-service":        after("maintenance begin INVENTORY lb-1"),
}
