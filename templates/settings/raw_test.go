package settings

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

func containerd(fields string) setup { return setup{spec: "  containerd: {" + fields + "}"} }

func plugin(name, fields string) setup {
	return containerd("plugins: {" + name + ": {" + fields + "}}")
}

func TestRawFields(t *testing.T) {
	const refused, strict, warned, fine = "refused", "strict", "warned", "fine"
	const mirrors = "mirrors: {docker.io: {endpoint: ['https://a.example']}}"
	for _, row := range []struct {
		setup
		verdict, text string
	}{
		{plugin(imagesPlugin, "registry: {"+mirrors+"}"), refused, "spec.registries"},
		{plugin(imagesPlugin, "registry: {config_path: '', "+mirrors+"}"), fine, ""},
		{plugin(imagesPlugin, "registry: {configs: {a.example: {auth: {username: a}}}}"), fine, ""},
		{plugin(imagesPlugin, "registry: {configs: {a.example: {tls: {ca_file: /a}}}}"), strict, "caFile"},
		{plugin(imagesPlugin, "image_pull_progress_timeout: 5min"), refused, "a duration"},
		{plugin(imagesPlugin, "max_container_log_line_size: 1"), strict, `runtime"].max_container_log_line_size`},
		{containerd("disabled_plugins: [cri]"), refused, "needs containerd's CRI"},
		{containerd("disabled_plugins: [io.containerd.grpc.v1.cri]"), refused, "needs containerd's CRI"},
		{containerd("disabled_plugins: [zfs]"), refused, "whole name"},
		{containerd("disabled_plugins: [io.containerd.snapshotter.v1.zfs], root: /data, debug: {level: info}"), fine, ""},
		{containerd("oom_score: '-999'"), refused, "whole number"},
		{containerd("io.containerd.cri.v1.images: {snapshotter: native}"), strict, "write plugins"},
		{plugin(serverPlugin, "registry: {"+mirrors+"}"), strict, "spec.registries"},
		{plugin(serverPlugin, "sandbox_image: a"), strict, "pinned_images.sandbox"},
		{plugin(serverPlugin, "containerd: {snapshotter: native}"), strict, `write it at spec.containerd.plugins["io.containerd.cri.v1.images"].snapshotter`},
		{plugin(serverPlugin, "containerd: {runtimes: {a: {}}}"), strict, `["io.containerd.cri.v1.runtime"].containerd.runtimes`},
		{plugin(serverPlugin, "stream_idle_timeout: 1h"), fine, ""},
		{plugin("cri", "sandbox_image: a"), strict, "version 1"},
		{plugin("io.containerd.cri.v1.image", "snapshotter: native"), strict, "no such plugin"},
		{plugin("io.containerd.nri.v1.nri", "disable: false"), fine, ""},
		{plugin(runtimePlugin, "enable_selinx: true"), strict, "did you mean enable_selinux?"},
		{plugin(runtimePlugin, "of_a_later_release: true"), warned, "no such key"},
		{plugin(runtimePlugin, "containerd: {default_runtime_name: crun}"), refused, "add runtimes.crun"},
		{plugin(runtimePlugin, "containerd: {default_runtime_name: crun, runtimes: {crun: {runtime_type: io.containerd.runc.v2, options: {BinaryName: crun}}}}"), fine, ""},
		{plugin(runtimePlugin, "containerd: {runtimes: {old: {runtime_type: io.containerd.runc.v1}}}"), strict, "runc.v2"},

		{setup{kubelet: "address: " + address}, strict, "kubeletArgs: [{name: address"},
		{setup{kubelet: "address: 0.0.0.0, healthzBindAddress: 127.0.0.1"}, fine, ""},
		{setup{kubelet: "healthzBindAddress: " + address}, strict, "only one"},
		{setup{kubelet: "authentication: {x509: {clientCAFile: /etc/ssl/ca.pem}}"}, strict, "does not start without this file"},
		{setup{kubelet: "authentication: {x509: {clientCAFile: /etc/kubernetes/pki/ca.crt}}"}, fine, ""},
		{setup{kubelet: "tlsCertFile: /a.crt, tlsPrivateKeyFile: /a.key"}, warned, "every node"},
		{setup{kubelet: "evictionHard: {nodefs.inodesfree: 5%}"}, refused, "did you mean nodefs.inodesFree?"},
		{setup{kubelet: "evictionMinimumReclaim: {disk: 1Gi}"}, refused, "want one of memory.available"},
		{setup{kubelet: "evictionHard: {nodefs.available: 110%}"}, refused, "0% to 100%"},
		{setup{kubelet: "evictionHard: {memory.available: '0'}"}, refused, "above 0"},
		{setup{kubelet: "evictionHard: {nodefs.inodesFree: 0%, pid.available: 1k}, evictionMinimumReclaim: {memory.available: 0Mi}"}, fine, ""},
		{setup{kubelet: "evictionSoft: {memory.available: 1Gi}, evictionSoftGracePeriod: {memory.available: '90'}"}, refused, "a duration"},
		{setup{kubelet: "kubeReserved: {storage: 1Gi}"}, refused, "ephemeral-storage"},
		{setup{kubelet: "hairpinMode: veth"}, refused, "hairpin-veth"},
		{setup{kubelet: "imageMaximumGCAge: 1m"}, refused, "imageMinimumGCAge"},
		{setup{proxy: "metricsBindAddress: '" + address + ":10249'"}, strict, "0.0.0.0"},
		{setup{proxy: "metricsBindAddress: '0.0.0.0:10249'"}, fine, ""},

		{setup{etcd: "listen-metrics-urls=http://127.0.0.1:2381,http://" + address + ":2381"}, refused, "write http://0.0.0.0:2381"},
		{setup{etcd: "listen-metrics-urls=http://cp-1:2381"}, refused, "only one"},
		{setup{etcd: "listen-metrics-urls=0.0.0.0:2381"}, refused, "want a URL"},
		{setup{etcd: "listen-metrics-urls=http://localhost:2381"}, fine, ""},

		{setup{volumes: "[{name: a, hostPath: /a, mountPath: /a}, {name: b, hostPath: /b, mountPath: /a}]"}, refused, "an earlier volume"},
		{setup{volumes: "[{name: a, hostPath: /a}]"}, refused, "mountPath: missing"},
		{setup{volumes: "[{name: a, hostPath: /a, mountPath: /var/log/kubernetes/audit, readOnly: true}]"}, refused, "read-only"},
		{setup{volumes: "[{name: a, hostPath: /a, mountPath: /etc/kubernetes/apiserver}]"}, warned, "instead of the installer's files"},

		{setup{api: "external-hostname=a\x00b"}, strict, "U+0000"},
		{setup{cluster: `imageRepository: "a.example\n"`}, strict, "line break"},
		{containerd(`root: "/a\e"`), strict, "U+001B"},
	} {
		c := row.parse(t, "")
		found := map[string][]inventory.Issue{strict: CheckStrictly(c)}
		found[refused], found[warned] = Check(c)
		for verdict, issues := range found {
			if verdict == row.verdict {
				wantOne(t, row.String()+row.spec, issues, row.text)
			} else if len(issues) > 0 {
				t.Errorf("%s%s: %s: %v", row.setup, row.spec, verdict, issues)
			}
		}
	}
}

func TestKubeletArgsCannotBeSplit(t *testing.T) {
	c := setup{}.parse(t, "")
	c.Spec.Hosts[1].KubeletArgs = []inventory.Arg{{Name: "v", Value: "2"}, {Name: "node-labels", Value: "a=b, c=d"}}
	wantOne(t, "a space", CheckStrictly(c), "spec.hosts[1].kubeletArgs[1]")
	c.Spec.Hosts[1].KubeletArgs = []inventory.Arg{
		{Name: "node-labels", Value: "node.kubernetes.io/pool=a,topology.kubernetes.io/zone=b,mykubernetes.io/c=d"},
		{Name: "node-labels", Value: "a=b,node-role.kubernetes.io/worker="},
	}
	wantOne(t, "a reserved label", CheckStrictly(c), "spec.hosts[1].kubeletArgs[1]")
}

func TestWhatWorksIsNoErrorOfTheStrictCheck(t *testing.T) {
	for _, row := range working {
		if issues := CheckStrictly(row.parse(t, "")); len(issues) > 0 {
			t.Errorf("%s: %v", row.name, issues)
		}
	}
}

func TestAVolumeReplacesTheOneAtItsMountPath(t *testing.T) {
	for mount, want := range map[string]string{
		"/var/log/kubernetes/audit": "[{ha-install-apiserver /etc/kubernetes/apiserver true} {ha-install-audit /var/log/kubernetes/audit false}]",
		"/etc/ssl/certs":            "{ca-certs /etc/ssl/certs false}]",
		"/etc/ca-certificates":      "{etc-ca-certificates /etc/ca-certificates false}]",
		"/own":                      "{mine /own false}]",
	} {
		c := setup{volumes: "[{name: mine, hostPath: /data, mountPath: " + mount + "}]"}.parse(t, "")
		doc, _ := mergedConfiguration(c)
		text, _ := kubeadm.ClusterConfiguration(c, false)
		if got := fmt.Sprint(doc.APIServer.ExtraVolumes); !strings.HasSuffix(got, want) || !strings.Contains(string(text), "hostPath: /data") {
			t.Errorf("%s: got %s, want %s", mount, got, want)
		}
	}
}

func TestEmptySectionsKeepTheInstallersSettings(t *testing.T) {
	older := false
	documents := func(section string) string {
		c := setup{}.parse(t, "")
		c.Spec.Kubeadm = inventory.Kubeadm{}
		if section != "" {
			text, _, _ := strings.Cut(setup{}.text(""), "  kubeadm:")
			parsed, _, err := inventory.Parse("f", []byte(text+"  kubeadm: {"+section+"}\n"))
			if err != nil {
				t.Fatal(err)
			}
			c = parsed
		}
		if older {
			c = c.WithDefaults(inventory.Defaults{})
		}
		text, err := kubeadm.InitDocuments(c, c.Spec.Hosts[1], kubeadm.Init{EtcdExisting: true, InitialCluster: "cp-1=a,cp-2=b"})
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	sections := []string{"clusterConfiguration: null", "clusterConfiguration: {}", "kubeletConfiguration: null", "kubeProxyConfiguration: {}",
		"clusterConfiguration: {apiServer: {}}", "clusterConfiguration: {etcd: {local: {}}}"}
	for _, empty := range []string{"null", "[]"} {
		for _, section := range []string{"apiServer: {certSANs: %s}", "apiServer: {extraVolumes: %s}",
			"controllerManager: {extraArgs: %s}", "scheduler: {extraArgs: %s}", "etcd: {local: {extraArgs: %s}}"} {
			sections = append(sections, "clusterConfiguration: {"+fmt.Sprintf(section, empty)+"}")
		}
	}
	for _, section := range []string{"controllerManager: null", "scheduler: null", "etcd: null", "etcd: {local: null}"} {
		sections = append(sections, "clusterConfiguration: {"+section+"}")
	}
	for _, section := range sections {
		if diff := cmp.Diff(documents(""), documents(section)); diff != "" {
			t.Errorf("%s:\n%s", section, diff)
		}
	}
	// Clusters without defaults were made like this, and a new master must be like their others.
	for _, section := range []string{"apiServer: null", "apiServer: {extraArgs: null}", "apiServer: {extraArgs: []}"} {
		if diff := cmp.Diff(documents(""), documents("clusterConfiguration: {"+section+"}")); diff != "" {
			t.Errorf("%s:\n%s", section, diff)
		}
		older = true
		if strings.Contains(documents("clusterConfiguration: {"+section+"}"), "encryption-provider-config") {
			t.Errorf("%s: the API server encrypts", section)
		}
		older = false
	}
}

func TestFieldsOfALaterKubeletAreNotPending(t *testing.T) {
	for release, want := range map[string]int{"v1.35.0": 0, "v1.36.0": 2} {
		c := setup{kubelet: "memoryReservationPolicy: TieredReservation, tlsCurvePreferences: [29]"}.parse(t, release)
		running, err := kubeadm.KubeletConfiguration(setup{}.parse(t, release))
		if err != nil {
			t.Fatal(err)
		}
		pending, err := kubeadm.PendingChanges(c, kubeadm.KubeletGroup, running)
		text := fmt.Sprint(pending)
		_, warnings := Check(c)
		if got := strings.Count(text, "memoryReservationPolicy") + strings.Count(text, "tlsCurvePreferences"); err != nil || got != want || len(warnings) != 2-want {
			t.Errorf("%s: pending %v, warnings %v, error %v", release, pending, warnings, err)
		}
	}
}
