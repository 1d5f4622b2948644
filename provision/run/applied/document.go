package applied

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
)

// Document is an inventory as JSON, with its defaults and without secrets.
type Document map[string]any

// DocumentOf describes c, with the hosts of more that it lacks.
func DocumentOf(c *inventory.Cluster, more ...inventory.Host) Document {
	whole := *c
	whole.Spec.Hosts, whole.Spec.HostsFrom = slices.Concat(c.Spec.Hosts, inventory.NotIn(c, more)), ""
	d := decoded(whole)
	spec := d.spec()
	for i, ih := range whole.Spec.Hosts {
		keepEmptyTaints(spec["hosts"], i, ih.Taints)
	}
	for i, g := range whole.Spec.Groups {
		keepEmptyTaints(spec["groups"], i, g.Taints)
	}
	withhold(spec)
	return d
}

// keepEmptyTaints undoes omitempty: an empty list lets pods run on a master, and none does not.
func keepEmptyTaints(list any, i int, taints []inventory.Taint) {
	if taints != nil && len(taints) == 0 {
		objects(list)[i]["taints"] = []any{}
	}
}

// decoded returns a copy of v as JSON's maps and lists.
func decoded(v any) (d Document) {
	data, _ := json.Marshal(v)   // an inventory was decoded from JSON
	_ = json.Unmarshal(data, &d) // likewise
	return d
}

func object(v any) map[string]any {
	m, _ := v.(map[string]any)
	return m
}

func objects(v any) (all []map[string]any) {
	list, _ := v.([]any)
	for _, item := range list {
		all = append(all, object(item))
	}
	return all
}

func (d Document) spec() map[string]any { return object(d["spec"]) }

// Without returns d without these hosts.
func (d Document) Without(hosts []inventory.Host) Document {
	less := decoded(d)
	list, _ := less.spec()["hosts"].([]any)
	less.spec()["hosts"] = slices.DeleteFunc(list, func(h any) bool {
		return slices.ContainsFunc(hosts, func(ih inventory.Host) bool { return ih.Name == object(h)["name"] })
	})
	return less
}

// WithAddonsOf returns d with the addons of another inventory.
func (d Document) WithAddonsOf(other Document) Document {
	with := decoded(d)
	if with.spec()["addons"] = other.spec()["addons"]; with.spec()["addons"] == nil {
		delete(with.spec(), "addons")
	}
	return with
}

// WithBackupOf returns d with the section spec.backup of another inventory.
func (d Document) WithBackupOf(other Document) Document {
	with := decoded(d)
	with.spec()["backup"] = other.spec()["backup"]
	return with
}

// Settle gives d the form in which earlier releases have hashed it into records and saved plans. They wrote a
// schedule's default of keep, and never "log: false" or "autoRenew: false". It changes d.
func (d Document) Settle() {
	backup := object(d.spec()["backup"])
	if schedule := backup["schedule"]; schedule != nil && schedule != inventory.ScheduleOff && backup["keep"] == nil {
		backup["keep"] = float64(inventory.DefaultBackupKeep)
	}
	if backup["log"] == false {
		delete(backup, "log")
	}
	certificates := object(d.spec()["certificates"])
	if certificates["autoRenew"] == false {
		delete(certificates, "autoRenew")
	}
	if len(certificates) == 0 {
		delete(d.spec(), "certificates")
	}
}

// Masters returns the internal addresses of the control plane nodes, by name.
func (d Document) Masters() map[string]string {
	all := map[string]string{}
	for _, h := range objects(d.spec()["hosts"]) {
		if h["role"] == string(inventory.RoleControlPlane) {
			all[fmt.Sprint(h["name"])] = fmt.Sprint(h["internalAddress"])
		}
	}
	return all
}

// Cluster returns the inventory without its charts, whose values are withheld.
func (d Document) Cluster() (*inventory.Cluster, error) {
	plain := decoded(d)
	delete(plain.spec(), "addons")
	delete(object(object(object(plain.spec()["network"])["cni"])["cilium"]), "values")
	data, _ := json.Marshal(plain) // it was decoded from JSON
	c := &inventory.Cluster{}
	return c, json.Unmarshal(data, c)
}

// WithItsEndpoint returns a copy of c with the document's endpoint and balancers.
func (d Document) WithItsEndpoint(c *inventory.Cluster) (*inventory.Cluster, error) {
	var settings inventory.EndpointSettings
	data, err := json.Marshal(d.spec())
	if err == nil {
		err = json.Unmarshal(data, &settings)
	}
	other := *c
	other.Spec.Endpoint, other.Spec.LoadBalancer = settings.Endpoint, settings.LoadBalancer
	return &other, err
}

// comparable leaves out what differs between two operators of one cluster: how they log in, and where
// their software and CA files are. It keys hosts, groups and addons by name.
func (d Document) comparable() map[string]any {
	c := decoded(d)
	c.Settle()
	spec := c.spec()
	sumDestinations(spec)
	versions := object(spec["software"])["versions"]
	for _, own := range []string{"ssh", "pki", "software"} {
		delete(spec, own)
	}
	if versions != nil {
		spec["software"] = map[string]any{"versions": versions}
	}
	for _, list := range []string{"hosts", "groups", "addons"} {
		for _, item := range objects(spec[list]) {
			delete(item, "ssh")
			spec[fmt.Sprintf("%s[%v]", list, item["name"])] = item
		}
		delete(spec, list)
	}
	return c
}

func (d Document) digest() string {
	data, _ := json.Marshal(d.comparable()) // it was decoded from JSON
	return fmt.Sprintf("%.16x", sha256.Sum256(data))
}

// differences names the fields in which a given inventory differs from the current one.
func differences(path string, given, current any) (all []string) {
	a, b := object(given), object(current)
	entry := strings.HasSuffix(path, "]")
	switch {
	case reflect.DeepEqual(given, current):
	case entry && given == nil:
		return []string{path + " is missing here"}
	case entry && current == nil:
		return []string{path + " is only here"}
	case a == nil && b == nil:
		return []string{fmt.Sprintf("%s is %s here, and %s now", path, shown(given), shown(current))}
	default:
		keys := slices.Concat(slices.Collect(maps.Keys(a)), slices.Collect(maps.Keys(b)))
		slices.Sort(keys)
		for _, key := range slices.Compact(keys) {
			all = append(all, differences(strings.TrimPrefix(path+"."+key, "."), a[key], b[key])...)
		}
	}
	return all
}

func shown(v any) string {
	const most = 60
	text, _ := json.Marshal(v) // it was decoded from JSON
	switch {
	case v == nil:
		return "not set"
	case len(text) > most || strings.Contains(string(text), withheld):
		return "another value"
	}
	return string(text)
}
