package applied

import (
	"fmt"
	"reflect"
	"slices"
)

// eachSetting visits the fields of d that take effect only with a restart of components, beside the same section of other.
// A host that other lacks has joined with its own.
func (d Document) eachSetting(other Document, visit func(path string, section, theirs map[string]any, key string)) {
	fields := func(path string, section, theirs map[string]any, keys ...string) {
		for _, key := range keys {
			if section != nil && theirs != nil {
				visit(path+"."+key, section, theirs, key)
			}
		}
	}
	spec, theirs := d.spec(), other.spec()
	fields("spec", spec, theirs, "failover", "kubeadm", "masterFiles")
	fields("spec.adopted", object(spec["adopted"]), object(theirs["adopted"]), "patches")
	if reflect.DeepEqual(spec["endpoint"], theirs["endpoint"]) { // migrate endpoint issues the certificates itself
		own, their := object(spec["loadBalancer"]), object(theirs["loadBalancer"])
		if own["mode"] == their["mode"] {
			fields("spec.loadBalancer", own, their, "dnsName")
		}
	}
	for _, list := range []string{"groups", "hosts"} {
		for _, item := range objects(spec[list]) {
			others := objects(theirs[list])
			i := slices.IndexFunc(others, func(o map[string]any) bool {
				return o["name"] == item["name"] && o["internalAddress"] == item["internalAddress"]
			})
			if i >= 0 {
				fields(fmt.Sprintf("spec.%s[%v]", list, item["name"]), item, others[i], "kubeletArgs", "kubeletConfiguration")
			}
		}
	}
}

// WithSettingsOf returns d with those settings of another inventory that need a restart.
func (d Document) WithSettingsOf(other Document) Document {
	with := decoded(d)
	with.eachSetting(other, func(_ string, section, theirs map[string]any, key string) {
		if section[key] = theirs[key]; theirs[key] == nil {
			delete(section, key)
		}
	})
	return with
}

// OtherSettings names the fields that need a restart, and in which d differs from the last applied inventory. r may be nil.
func (r *Record) OtherSettings(d Document) (paths []string) {
	if r == nil {
		return nil
	}
	d.eachSetting(r.Inventory, func(path string, section, theirs map[string]any, key string) {
		if !reflect.DeepEqual(section[key], theirs[key]) {
			paths = append(paths, path)
		}
	})
	return paths
}

// SameButForProxy reports whether two inventories have the same spec.kubeadm, apart from kube-proxy's part.
func (d Document) SameButForProxy(other Document) bool {
	own, theirs := object(d.spec()["kubeadm"]), object(other.spec()["kubeadm"])
	return reflect.DeepEqual(own["clusterConfiguration"], theirs["clusterConfiguration"]) &&
		reflect.DeepEqual(own["kubeletConfiguration"], theirs["kubeletConfiguration"])
}
