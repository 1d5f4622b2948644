package settings

import (
	"maps"
	"slices"
	"strings"
)

// The keys of containerd 2.0 to 2.4, from its server configuration and internal/cri/config.

const (
	runtimePlugin = "io.containerd.cri.v1.runtime"
	imagesPlugin  = "io.containerd.cri.v1.images"
	// serverPlugin held all CRI settings in version 2 of the layout. It keeps only the streaming server's.
	serverPlugin = "io.containerd.grpc.v1.cri"

	useRegistries = "use spec.registries: [{name: docker.io, mirror: https://mirror.example.com}]"
)

// keysOf lists keys by their type, separated by white space, and adds the inner tables.
func keysOf(names map[tomlValue]string, tables tomlKeys) tomlKeys {
	keys := tomlKeys{}
	for kind, list := range names {
		for name := range strings.FieldsSeq(list) {
			keys[name] = kind
		}
	}
	maps.Copy(keys, tables)
	return keys
}

var containerdTop = keysOf(map[tomlValue]string{
	tomlInt:   "version oom_score",
	tomlText:  "root state temp plugin_dir",
	tomlList:  "disabled_plugins required_plugins imports",
	tomlTable: "plugins debug cgroup proxy_plugins timeouts stream_processors grpc ttrpc metrics",
}, nil)

var criPlugins = map[string]tomlKeys{
	imagesPlugin: keysOf(map[tomlValue]string{
		tomlBool: `disable_snapshot_annotations discard_unpacked_layers image_pull_with_sync_fs use_local_image_pull
			enforce_local_pull_destination_policy`,
		tomlInt:      "max_concurrent_downloads concurrent_layer_fetch_buffer stats_collect_period",
		tomlText:     "snapshotter sandbox_image",
		tomlDuration: "image_pull_progress_timeout",
		tomlTable:    "pinned_images runtime_platforms image_decryption",
	}, tomlKeys{"registry": keysOf(map[tomlValue]string{tomlText: "config_path", tomlTable: "mirrors auths headers"},
		tomlKeys{"configs": tomlKeys{"*": tomlKeys{"auth": tomlTable}}})}),

	runtimePlugin: keysOf(map[tomlValue]string{
		tomlBool: `enable_selinux disable_apparmor restrict_oom_score_adj disable_proc_mount tolerate_missing_hugetlb_controller
			disable_hugetlb_controller device_ownership_from_security_context ignore_image_defined_volumes netns_mounts_under_state_dir
			enable_unprivileged_ports enable_unprivileged_icmp enable_cdi enable_criu`,
		tomlInt:      "selinux_category_range max_container_log_line_size",
		tomlText:     "unset_seccomp_profile",
		tomlDuration: "drain_exec_sync_io_timeout stats_collect_period stats_retention_period",
		tomlList:     "cdi_spec_dirs ignore_deprecation_warnings",
	}, tomlKeys{
		"cni": keysOf(map[tomlValue]string{
			tomlBool: "setup_serially use_internal_loopback", tomlInt: "max_conf_num", tomlText: "bin_dir conf_dir conf_template ip_pref", tomlList: "bin_dirs",
		}, nil),
		"containerd": keysOf(map[tomlValue]string{
			tomlBool: "ignore_blockio_not_enabled_errors ignore_rdt_not_enabled_errors", tomlText: "default_runtime_name",
		}, tomlKeys{"runtimes": tomlKeys{"*": keysOf(map[tomlValue]string{
			tomlBool:  "privileged_without_host_devices privileged_without_host_devices_all_devices_allowed cgroup_writable disable_pause_image_pull",
			tomlInt:   "cni_max_conf_num",
			tomlText:  "runtime_type runtime_path base_runtime_spec cni_conf_dir snapshotter sandboxer io_type",
			tomlList:  "pod_annotations container_annotations",
			tomlTable: "options",
		}, nil)}}),
	}),

	serverPlugin: keysOf(map[tomlValue]string{
		tomlBool: "disable_tcp_service enable_tls_streaming", tomlText: "stream_server_address stream_server_port",
		tomlDuration: "stream_idle_timeout", tomlTable: "x509_key_pair_streaming",
	}, nil),
}

// replacedKeys say what to write for keys of older layouts, where no table has a key of that name
// or the inventory has a better field.
var replacedKeys = map[string]string{
	"registry":       useRegistries,
	"mirrors":        useRegistries,
	"tls":            "name the registry's CA in spec.registries[].caFile",
	"sandbox_image":  "write it at " + pluginPath(imagesPlugin) + ".pinned_images.sandbox",
	"sandbox_mode":   "write sandboxer",
	"systemd_cgroup": "remove it: the installer follows cgroupDriver of spec.kubeadm.kubeletConfiguration",
}

// placesOfKey returns the paths of the CRI plugins' keys of that name, but for those of single runtimes.
func placesOfKey(name string) (places []string) {
	var walk func(path string, keys tomlKeys)
	walk = func(path string, keys tomlKeys) {
		for key, kind := range keys {
			if key == name {
				places = append(places, path+"."+key)
			}
			if inner, isTable := kind.(tomlKeys); isTable && key != "*" {
				walk(path+"."+key, inner)
			}
		}
	}
	for plugin, keys := range criPlugins {
		walk(pluginPath(plugin), keys)
	}
	slices.Sort(places)
	return places
}
