package gatekeeper

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/run/applied"
)

// Unapplied is the sentence that ends plan, apply and status while the cluster lacks fields of the inventory.
func Unapplied(fields []string, next string) string {
	const most = 4
	if len(fields) > most {
		fields = append(fields[:most:most], fmt.Sprint("and ", len(fields)-most, " more"))
	}
	return "not applied yet: " + strings.Join(fields, ", ") + "; " + next
}

// WithoutSpareMaster says how a cluster of one or two masters gets settings that restart them.
func WithoutSpareMaster(masters int) string {
	if masters == 1 {
		return "that stops the only API server, so run ha-install upgrade --accept-outage INVENTORY"
	}
	return "neither of two masters can restart without an outage, so add a third, and run ha-install apply INVENTORY"
}

// unapplied names a version or settings that the cluster does not have yet.
func (f *finder) unapplied(given applied.Document) {
	if f.Superseded != nil || slices.ContainsFunc(f.Findings, func(own Finding) bool { return own.State <= ReversibleUpgrade }) {
		return // those come first, and have their own advice
	}
	fields, masters := f.Applied.OtherSettings(given), len(f.c.ControlPlanes())
	versions := f.values(Host.Version)
	newVersion := len(versions) == 1 && versions[0] != f.c.Spec.Kubernetes.Version
	next := "run ha-install apply INVENTORY"
	if newVersion {
		fields = slices.Insert(fields, 0, "spec.kubernetes.version")
		next = "the masters run " + versions[0] + ", so run ha-install upgrade INVENTORY"
	}
	if masters < 3 && slices.ContainsFunc(fields, func(field string) bool { return f.restartsMasters(field, given) }) {
		next = WithoutSpareMaster(masters)
	}
	if len(fields) > 0 {
		f.Unapplied = Unapplied(fields, next)
	}
}

// restartsMasters is false for the settings of workers and of kube-proxy. A group's settings are also those of its hosts.
func (f *finder) restartsMasters(field string, given applied.Document) bool {
	if field == "spec.kubeadm" {
		return !f.Applied.Inventory.SameButForProxy(given)
	}
	ofHost := func(ih inventory.Host) bool { return strings.HasPrefix(field, "spec.hosts["+ih.Name+"]") }
	return !strings.HasPrefix(field, "spec.groups[") && !slices.ContainsFunc(f.c.Workers(), ofHost)
}
