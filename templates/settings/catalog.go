package settings

import (
	"embed"
	"encoding/json"
	"fmt"

	"k8s.io/apimachinery/pkg/util/version"
)

// catalogs are recorded from the real programs, one for each tested minor:
//
//	go test -tags e2e ./templates/settings -run Catalog -long -record
//
//go:embed catalog/*.json
var catalogs embed.FS

// catalog is what the programs of one release accept.
type catalog struct {
	Patch uint `json:"patch"`
	// Flags has the kind of each flag, by program: a key of kinds, or "text".
	Flags map[string]map[string]string `json:"flags"`
	// Gates has the value that each feature gate is locked to; nil when it is free.
	Gates            map[string]*bool `json:"gates"`
	AdmissionPlugins []string         `json:"admissionPlugins"`
}

func catalogFile(release *version.Version) string {
	return fmt.Sprintf("catalog/%d.%d.json", release.Major(), release.Minor())
}

// catalogOf returns nil for a minor without a catalog.
func catalogOf(release *version.Version) *catalog {
	data, err := catalogs.ReadFile(catalogFile(release))
	if err != nil {
		return nil
	}
	c := &catalog{}
	if err := json.Unmarshal(data, c); err != nil {
		panic(err) // it is embedded
	}
	return c
}

// knownBefore reports whether the minor before has a gate. No patch brings a dropped one back.
func (k *checker) knownBefore(gate string) (known bool) {
	if before := catalogOf(k.release.SubtractMinor(1)); before != nil {
		_, known = before.Gates[gate]
	}
	return known
}

// gate checks one feature gate of Kubernetes.
func (k *checker) gate(path, name string, on bool) {
	if k.catalog == nil {
		return
	}
	locked, known := k.catalog.Gates[name]
	report := k.refuseAt
	if k.release.Patch() > k.catalog.Patch && (known || !k.knownBefore(name)) { // a patch release sometimes adds or unlocks one
		report = k.warnAt
	}
	release := fmt.Sprintf("Kubernetes 1.%d.%d", k.release.Minor(), k.catalog.Patch)
	switch {
	case !known:
		report(path, fmt.Sprintf("%s has no feature gate %q, and does not start with it", release, name), "check its spelling, or remove it")
	case locked != nil && *locked != on:
		report(path, fmt.Sprintf("%s locks the feature gate %s to %t", release, name, *locked), "remove it")
	}
}
