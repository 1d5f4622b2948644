package settings

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pelletier/go-toml/v2"

	"github.com/ha-install/ha-install/inventory/strictyaml"
	"github.com/ha-install/ha-install/templates"
)

const (
	containerdField = "spec.containerd"
	containerdStops = "containerd does not start with this"
	containerdSkips = "containerd ignores this"
)

// containerd checks spec.containerd. containerd itself only logs a key that it does not know.
func (k *checker) containerd() {
	raw := k.cluster.Spec.Containerd
	if len(raw) == 0 {
		return
	}
	k.table(containerdField, raw, containerdTop)
	plugins, _ := raw["plugins"].(map[string]any)
	for _, name := range slices.Sorted(maps.Keys(plugins)) {
		at := strictyaml.Child(containerdField+".plugins", name)
		fields, _ := plugins[name].(map[string]any)
		switch keys, known := criPlugins[name]; {
		case plugins[name] == nil:
		case known:
			k.value(at, plugins[name], keys)
		case name == "cri":
			k.strictAt(at, containerdSkips+" table of version 1", "write its keys below "+runtimePlugin+" and "+imagesPlugin)
		case !strings.HasPrefix(name, "io.containerd.") && !strings.Contains(name, ".v"):
			k.strictAt(at, containerdSkips+" table", "write the plugin's whole name as one key, such as "+runtimePlugin)
		case strings.Contains(name, ".cri") && len(fields) > 0:
			k.strictAt(at, "containerd has no such plugin, and ignores the table", "write "+runtimePlugin+" or "+imagesPlugin)
		}
	}
	k.mergedContainerd()
}

// table checks the keys of a table, and the types of their values.
func (k *checker) table(path string, fields map[string]any, keys tomlKeys) {
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		at := strictyaml.Child(path, name)
		want, known := keys.find(name)
		switch {
		case fields[name] == nil:
		case known:
			k.value(at, fields[name], want)
		default:
			k.unknownKey(at, name, fields[name], keys)
		}
	}
}

func (k *checker) value(path string, value any, want tomlType) {
	fields, isTable := value.(map[string]any)
	switch keys, wantsKeys := want.(tomlKeys); {
	case !want.accepts(value):
		k.refuseAt(path, containerdStops+" value", "want "+want.String())
	case isTable && wantsKeys:
		k.table(path, fields, keys)
	}
}

// unknownKey reports a key that containerd ignores. Only a key with an evident replacement is an
// error: a later release may know the others.
func (k *checker) unknownKey(path, name string, value any, keys tomlKeys) {
	fields, _ := value.(map[string]any)
	near := strictyaml.Nearest(name, slices.Sorted(maps.Keys(keys)))
	switch places := placesOfKey(name); {
	case name == "containerd" && len(fields) > 0: // version 3 has split this table between two plugins
		for _, inner := range slices.Sorted(maps.Keys(fields)) {
			k.unknownKey(strictyaml.Child(path, inner), inner, fields[inner], nil)
		}
	case replacedKeys[name] != "":
		k.strictAt(path, containerdSkips+" key", replacedKeys[name])
	case strings.HasPrefix(name, "plugins.") || strings.HasPrefix(name, "io.containerd."):
		k.strictAt(path, containerdSkips+" key", "write plugins, and the plugin's name as a key below it")
	case len(places) > 0:
		k.strictAt(path, containerdSkips+" key here: the configuration has the layout of version 3", "write it at "+strings.Join(places, " or "))
	case near != "":
		k.strictAt(path, containerdSkips+" key", "did you mean "+near+"?")
	default:
		k.warnAt(path, "containerd 2.4 has no such key, and ignores it", "check its spelling, or remove it")
	}
}

// containerdConfig is the part of the merged configuration whose keys depend on each other.
type containerdConfig struct {
	Disabled []string `toml:"disabled_plugins"`
	Required []string `toml:"required_plugins"`
	Plugins  struct {
		Images struct {
			Registry struct {
				ConfigPath string `toml:"config_path"`
				Mirrors    map[string]any
			}
		} `toml:"io.containerd.cri.v1.images"`
		Runtime struct {
			Containerd struct {
				Default  string `toml:"default_runtime_name"`
				Runtimes map[string]struct {
					Type string `toml:"runtime_type"`
					Path string `toml:"runtime_path"`
				}
			}
		} `toml:"io.containerd.cri.v1.runtime"`
	}
}

// mergedContainerd has the rules of ValidateVersion, ValidateImageConfig and ValidateRuntimeConfig.
func (k *checker) mergedContainerd() {
	var config containerdConfig
	if text, err := templates.ContainerdConfig(k.cluster); err != nil || toml.Unmarshal(text, &config) != nil {
		return // the wrong type is reported
	}
	for i, name := range config.Disabled {
		at := fmt.Sprintf("%s.disabled_plugins[%d]", containerdField, i)
		if _, cri := criPlugins[name]; cri || name == "cri" {
			k.refuseAt(at, "the kubelet needs containerd's CRI plugins", "remove it")
		} else if !strings.Contains(name, ".") {
			k.refuseAt(at, containerdStops+" short name", "write the plugin's whole name, such as io.containerd.snapshotter.v1.zfs")
		}
	}
	for i, name := range config.Required {
		if !strings.Contains(name, ".") {
			k.refuseAt(fmt.Sprintf("%s.required_plugins[%d]", containerdField, i), containerdStops+" short name", "write the plugin's whole name, such as "+serverPlugin)
		}
	}
	if r := config.Plugins.Images.Registry; len(r.Mirrors) > 0 && r.ConfigPath != "" {
		k.refuseAt(pluginPath(imagesPlugin)+".registry.mirrors", "containerd serves no kubelet with mirrors beside the installer's config_path", useRegistries)
	}
	at, runtimes := pluginPath(runtimePlugin)+".containerd", config.Plugins.Runtime.Containerd
	if _, there := runtimes.Runtimes[runtimes.Default]; !there && runtimes.Default != "" && runtimes.Default != "runc" { // runc is built in
		k.refuseAt(at+".default_runtime_name", "containerd serves no kubelet unless runtimes has this name", "add runtimes."+runtimes.Default+", with its runtime_type")
	}
	for _, name := range slices.Sorted(maps.Keys(runtimes.Runtimes)) {
		switch r, at := runtimes.Runtimes[name], strictyaml.Child(at+".runtimes", name)+".runtime_type"; {
		case r.Type == "io.containerd.runc.v1" || r.Type == "io.containerd.runtime.v1.linux":
			k.strictAt(at, "containerd 2 does not have this runtime, and cannot start pods with it", "write io.containerd.runc.v2")
		case r.Type == "" && r.Path == "" && name != "runc":
			k.strictAt(at, "missing, so containerd cannot start pods with this runtime", "write one such as io.containerd.runc.v2")
		}
	}
}

func pluginPath(name string) string { return strictyaml.Child(containerdField+".plugins", name) }

// tomlType is what a key of containerd takes.
type tomlType interface {
	accepts(value any) bool
	fmt.Stringer
}

// tomlValue is a type without keys to check. Its text describes it.
type tomlValue string

const (
	tomlBool     tomlValue = "true or false"
	tomlInt      tomlValue = "a whole number"
	tomlText     tomlValue = "text"
	tomlDuration tomlValue = "a duration such as 5m"
	tomlList     tomlValue = "a list"
	tomlTable    tomlValue = "a section"
)

func (t tomlValue) String() string { return string(t) }

func (t tomlValue) accepts(value any) bool {
	switch value := value.(type) {
	case bool:
		return t == tomlBool
	case int, int64:
		return t == tomlInt
	case string:
		return t == tomlText || t == tomlDuration && (value == "" || parses(time.ParseDuration)(value))
	case []any:
		return t == tomlList
	case map[string]any:
		return t == tomlTable
	}
	return false
}

// tomlKeys is a table with known keys. The key "*" stands for names that the user chooses.
type tomlKeys map[string]tomlType

func (tomlKeys) String() string { return tomlTable.String() }

func (tomlKeys) accepts(value any) bool { return tomlTable.accepts(value) }

// find ignores case, as containerd's decoder does.
func (t tomlKeys) find(name string) (tomlType, bool) {
	want, known := t[strings.ToLower(name)]
	if !known {
		want, known = t["*"]
	}
	return want, known
}
