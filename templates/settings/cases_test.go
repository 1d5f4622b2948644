package settings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
)

// releases are those of the lab's bundles, newest first.
var releases = slices.SortedFunc(slices.Values(inventory.TestedVersions), func(a, b string) int { return cmp.Compare(b, a) })

// setup is what an inventory sets. Flags are NAME=VALUE, separated by white space.
type setup struct {
	api, manager, scheduler, etcd string
	volumes                       string // the API server's extraVolumes
	cluster, kubelet, proxy       string // fields in YAML's flow style
	spec                          string // lines
}

const address = "198.51.100.21"

func (s setup) text(release string) string {
	args := func(flags string) string {
		var items string
		for _, flag := range strings.Fields(flags) {
			name, value, _ := strings.Cut(flag, "=")
			items += fmt.Sprintf("\n        {name: %q, value: %q},", name, value)
		}
		if items == "" {
			return ""
		}
		return "extraArgs: [" + items + "],"
	}
	if s.volumes != "" {
		s.volumes = " extraVolumes: " + s.volumes
	}
	return fmt.Sprintf(`apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata: {name: test}
spec:
  kubernetes: {version: %s}
  endpoint: {host: 198.51.100.100}
  loadBalancer: {mode: external}
  software: {bundle: bundle.tar}
  hosts:
    - {name: cp-1, role: control-plane, address: %s}
    - {name: cp-2, role: control-plane, address: 198.51.100.22}
    - {name: cp-3, role: control-plane, address: 198.51.100.23}
  kubeadm:
    clusterConfiguration: {
      apiServer: {%s},
      controllerManager: {%s},
      scheduler: {%s},
      etcd: {local: {%s}}, %s}
    kubeletConfiguration: {failCgroupV1: false, %s}
    kubeProxyConfiguration: {%s}
%s
`, cmp.Or(release, releases[0]), address, args(s.api)+s.volumes, args(s.manager), args(s.scheduler), args(s.etcd), s.cluster, s.kubelet, s.proxy, s.spec)
}

func (s setup) String() string {
	return s.api + s.manager + s.scheduler + s.etcd + s.volumes + s.cluster + s.kubelet + s.proxy
}

func (s setup) parse(t *testing.T, release string) *inventory.Cluster {
	t.Helper()
	c, _, err := inventory.Parse("inventory.yaml", []byte(s.text(release)))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

const (
	ciphers = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305"
	// ownVolume holds testdata/own.
	ownVolume = "[{name: own, hostPath: /own, mountPath: /own, readOnly: true}]"
)

// working are settings that validate, and with which the real programs serve.
var working = []struct {
	name string
	setup
}{
	{"CIS benchmark", setup{
		api: `enable-admission-plugins=NodeRestriction,EventRateLimit,AlwaysPullImages,DenyServiceExternalIPs,ServiceAccount,NamespaceLifecycle
			authorization-mode=Node,RBAC profiling=false request-timeout=300s service-account-lookup=true service-account-extend-token-expiration=false
			audit-log-path=/var/log/kubernetes/audit/api.log audit-log-maxage=30 audit-log-maxbackup=10 audit-log-maxsize=100
			kubelet-certificate-authority=/etc/kubernetes/pki/ca.crt client-ca-file=/etc/kubernetes/pki/ca.crt etcd-cafile=/etc/kubernetes/pki/etcd/ca.crt
			service-account-key-file=/etc/kubernetes/pki/sa.pub tls-min-version=VersionTLS12 tls-cipher-suites=` + ciphers,
		manager: `terminated-pod-gc-threshold=10 profiling=false use-service-account-credentials=true root-ca-file=/etc/kubernetes/pki/ca.crt
			service-account-private-key-file=/etc/kubernetes/pki/sa.key feature-gates=RotateKubeletServerCertificate=true bind-address=127.0.0.1`,
		scheduler: "profiling=false bind-address=127.0.0.1 tls-cipher-suites=" + ciphers,
		etcd:      "client-cert-auth=true auto-tls=false peer-client-cert-auth=true peer-auto-tls=false tls-min-version=TLS1.2 cipher-suites=" + ciphers,
		kubelet: "authentication: {anonymous: {enabled: false}}, authorization: {mode: Webhook}, readOnlyPort: 0, streamingConnectionIdleTimeout: 5m, " +
			"protectKernelDefaults: true, makeIPTablesUtilChains: true, eventRecordQPS: 5, rotateCertificates: true, serverTLSBootstrap: true, podPidsLimit: 4096, " +
			"seccompDefault: true, featureGates: {RotateKubeletServerCertificate: true}, tlsCipherSuites: [" + ciphers + "]",
	}},
	{"kubeadm's reference, tuning and monitoring", setup{
		api: `v=2 max_requests_inflight=800 max-mutating-requests-inflight=400 event-ttl=2h service-node-port-range=20000-32767 apiserver-count=3
			default-not-ready-toleration-seconds=30 default-unreachable-toleration-seconds=30 default-watch-cache-size=200 bind-address=0.0.0.0
			audit-log-path=- audit-log-mode=batch logging-format=json encryption-provider-config-automatic-reload=true runtime-config=api/beta=true
			enable-admission-plugins=NodeRestriction,PodNodeSelector,PodTolerationRestriction disable-admission-plugins=DefaultStorageClass
			tls-min-version=VersionTLS13 tls-cipher-suites=TLS_AES_256_GCM_SHA384`,
		manager: `bind-address=0.0.0.0 node-cidr-mask-size=25 node-monitor-period=2s node-monitor-grace-period=20s cluster-signing-duration=720h
			kube-api-qps=100 kube-api-burst=200 leader-elect-lease-duration=60s leader-elect-renew-deadline=40s flex-volume-plugin-dir=/opt/volumes`,
		scheduler: "bind-address=0.0.0.0 kube-api-qps=100 leader-elect-retry-period=5s feature-gates=kube:ContextualLogging=false",
		etcd: `listen-metrics-urls=http://0.0.0.0:2381 metrics=extensive heartbeat-interval=250 election-timeout=2500 snapshot-count=5000 log-level=warn
			auto-compaction-mode=periodic auto-compaction-retention=8 quota-backend-bytes=4294967296 max-request-bytes=10485760`,
		kubelet: "maxPods: 200, cpuManagerPolicy: static, kubeReserved: {cpu: 200m}, evictionHard: {nodefs.available: 10%}, maxParallelImagePulls: 5, " +
			"shutdownGracePeriodByPodPriority: [{priority: 0, shutdownGracePeriodSeconds: 60}]",
	}},
	{"cloud providers, and files of one's own", setup{
		api: `service-account-issuer=https://oidc.example.com service-account-jwks-uri=https://oidc.example.com/keys api-audiences=sts.example.com,https://oidc.example.com
			enable-aggregator-routing=true kubelet-preferred-address-types=InternalIP external-hostname=api.example.com
			authentication-config=/own/authentication.yaml anonymous-auth=true authorization-config=/own/authorization.yaml`,
		volumes: ownVolume,
		manager: "cloud-provider=external cloud-config=/etc/kubernetes/cloud.conf configure-cloud-routes=false allocate-node-cidrs=false",
		kubelet: "providerID: 'example://cp-1'",
	}},
	{"oidc flags without an authentication file", setup{api: "authentication-config= oidc-issuer-url=https://127.0.0.1:1 oidc-client-id=kubernetes"}},
}

type refusal struct {
	setup
	we   string // part of our message
	real string // part of the real program's failure; "" where only a whole node shows it
}

// goneIn137 are flags and gates that 1.37 or its etcd no longer has.
var goneIn137 = []refusal{
	{setup{api: "feature-gates=StructuredAuthenticationConfiguration=false"}, "has no feature gate", "unrecognized feature gate"},
	{setup{etcd: "experimental-initial-corrupt-check=true"}, "has no flag", "not defined"},
	{setup{etcd: "experimental-watch-progress-notify-interval=5s"}, "has no flag", "not defined"},
}

// in returns the refusal as a release words it.
func (r refusal) in(release string) refusal {
	for _, gone := range goneIn137 {
		if gone.setup == r.setup && release >= "v1.37" {
			return gone
		}
	}
	return r
}

// broken are settings that Check refuses.
var broken = []refusal{
	{setup{api: "oidc-issuer-url=https://127.0.0.1:1 oidc-client-id=k"}, `audiences: ["k"]`, "mutually exclusive"},
	{setup{api: "anonymous-auth=false"}, "already reach only /livez", "--anonymous-auth flag cannot be set"},
	{setup{api: "anonymous_auth=true"}, "already reach only /livez", "--anonymous-auth flag cannot be set"},
	{setup{api: "authentication-config= anonymous-auth=false"}, "health checks", "401 Unauthorized"},
	{setup{api: "authentication-config=/own/authentication.yaml"}, "list it in spec.masterFiles", "no such file"},
	{setup{api: "audit-policy-file=/etc/kubernetes/pki.yaml"}, "not in the container", "no such file"},
	{setup{volumes: "[{name: ha-install-apiserver, hostPath: /own, mountPath: /own}]"}, "installer's own files", "no such file"},
	{setup{api: "audit-log-path=/own/audit.log", volumes: ownVolume}, "read-only", "read-only file system"},
	{setup{api: "insecure-port=0"}, "no longer exists", "unknown flag"},
	{setup{api: "kubelet-https=true"}, "always reached", "unknown flag"},
	{setup{api: "cloud-provider=external"}, "has no flag", "unknown flag"},
	{setup{api: "profiling=no"}, `"true" or "false"`, "invalid argument"},
	{setup{api: "request-timeout=300"}, "a duration", "invalid argument"},
	{setup{api: "audit-log-maxsize=100M"}, "whole number", "invalid argument"},
	{setup{api: "service-node-port-range=80:32767"}, "a range", "invalid argument"},
	{setup{api: "audit-log-format=text"}, "json, legacy", "invalid audit log format"},
	{setup{api: "audit-log-mode=strict"}, "blocking-strict", "invalid audit log mode"},
	{setup{api: "goaway-chance=0.1"}, "0.02", "goaway-chance"},
	{setup{api: "service-account-max-token-expiration=10m"}, "1h or more", "between 1 hour"},
	{setup{api: "feature-gates=RemoveSelfLink=false"}, "no feature gate", "unrecognized feature gate"},
	{setup{api: "feature-gates=StructuredAuthenticationConfiguration=false"}, "locks", "locked to true"},
	{setup{api: "enable-admission-plugins=NodeRestriction,PodSecurityPolicy"}, "no admission plugin", "is unknown"},
	{setup{api: "enable-admission-plugins=SecurityContextDeny"}, "no admission plugin", "is unknown"},
	{setup{api: "enable-admission-plugins=ImagePolicyWebhook"}, "unconfigured", "no config specified"},
	{setup{api: "disable-admission-plugins=NodeRestriction"}, "both enabled and disabled", "overlapped"},
	{setup{api: "admission-control=NodeRestriction"}, "write enable-admission-plugins", "mutually exclusive"},
	{setup{api: "authorization-mode=RBAC"}, "write Node,RBAC", `"system:node:cp-1" cannot`},
	{setup{api: "authorization-mode=Node,RBAC,Webhook"}, "needs a file", "config file not passed"},
	{setup{api: "authorization-mode=Node,RBAC authorization-config=/own/authorization.yaml", volumes: ownVolume}, "with both", "can not be specified"},
	{setup{api: "allow-privileged=false"}, "kube-proxy", "disallowed by cluster policy"},
	{setup{api: "tls-min-version=TLS1.2"}, "VersionTLS12", "unknown tls version"},
	{setup{api: "tls-cipher-suites=ECDHE-RSA-AES128-GCM-SHA256"}, "want names", "not supported"},
	{setup{api: "tls-cipher-suites=TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"}, "HTTP/2", "HTTP/2-required"},
	{setup{api: "bind-address=198.51.100.22"}, "only one", "cannot assign requested address"},
	{setup{api: "bind-address=127.0.0.1"}, "no other host", ""},
	{setup{manager: "pod-eviction-timeout=1m"}, "toleration", "unknown flag"},
	{setup{manager: "experimental-cluster-signing-duration=1h"}, "write cluster-signing-duration", "unknown flag"},
	{setup{manager: "cloud-provider=openstack"}, "external", "cloud provider"},
	{setup{manager: "leader-elect-renew-deadline=30s"}, "election times", "must be greater"},
	{setup{manager: "leader-elect-resource-lock=endpoints"}, "leases", "leases"},
	{setup{scheduler: "address=0.0.0.0"}, "write bind-address", "unknown flag"},
	{setup{scheduler: "config=/own/scheduler.yaml"}, "spec.masterFiles", "no such file"},
	{setup{scheduler: "leader-elect-lease-duration=5s"}, "election times", "must be greater"},
	{setup{etcd: "enable-v2=false"}, "has no flag", "not defined"},
	{setup{etcd: "quota-backend-bytes=8Gi"}, "whole number", "invalid value"},
	{setup{etcd: "heartbeat-interval=500"}, "election times", "5 times"},
	{setup{etcd: "auto-compaction-retention=1d"}, "24h", "CompactionRetention"},
	{setup{etcd: "auto-compaction-mode=hourly"}, "periodic", "auto-compaction-mode"},
	{setup{etcd: "tls-min-version=VersionTLS12"}, "TLS1.2", "unexpected TLS version"},
	{setup{etcd: "tls-min-version=TLS1.3 cipher-suites=" + http2Cipher}, "only TLS 1.3", "cannot be configured"},
	{setup{etcd: "cipher-suites=TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"}, "HTTP/2", "HTTP/2-required"},
	{setup{etcd: "experimental-initial-corrupt-check=true"}, "the check is on", "cannot specify both"},
	{setup{etcd: "experimental-watch-progress-notify-interval=5s"}, "successor", "at the same time"},
	{setup{etcd: "trusted-ca-file=/etc/kubernetes/pki/ca.crt"}, "etcd's container", "no such file"},
	{setup{etcd: "wal-dir=/mnt/wal"}, "lose its log", ""},
	{setup{kubelet: "featureGates: {DynamicKubeletConfig: true}"}, "no feature gate", "unrecognized feature gate"},
	{setup{kubelet: "shutdownGracePeriod: 10s"}, "(15s)", "must be <= shutdownGracePeriod"},
	{setup{kubelet: "imageGCHighThresholdPercent: 70"}, "(80)", "must be less than"},
	{setup{kubelet: "tlsMinVersion: TLS1.2"}, "VersionTLS12", "unknown tls version"},
	{setup{kubelet: "tlsCipherSuites: [AES128-SHA]"}, "want names", "not supported"},
	{setup{kubelet: "authorization: {mode: RBAC}"}, "Webhook", "unknown authorization mode"},
	{setup{kubelet: "memorySwap: {swapBehavior: UnlimitedSwap}"}, "LimitedSwap", "must be one of"},
	{setup{kubelet: "containerLogMaxFiles: 1"}, "2 or more", "greater than 1"},
	{setup{kubelet: "maxParallelImagePulls: 5, serializeImagePulls: true"}, "serializeImagePulls", "cannot be larger"},
	{setup{kubelet: "enforceNodeAllocatable: [pods, kube-reserved]"}, "kubeReservedCgroup", "must be specified"},
	{setup{kubelet: "cpuManagerPolicy: static"}, "reserve CPU", ""},
	{setup{kubelet: "systemReserved: {memory: 1GB}"}, "a quantity", ""},
	{setup{kubelet: "evictionSoft: {memory.available: 1Gi}"}, "evictionSoftGracePeriod", ""},
	{setup{kubelet: "healthzPort: 0"}, "10248", ""},
}
