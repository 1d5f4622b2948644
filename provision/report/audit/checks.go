package audit

import (
	"fmt"
	"strings"
)

const (
	root       = "root:root"
	noSecret   = "It holds no secret, and only root can change it."
	toAPIFlags = " Set it in the API server's extraArgs."
	toKubelet  = " Set it in spec.kubeadm.kubeletConfiguration."
	goCiphers  = "Go's defaults apply. They still offer CBC suites to old clients."
	inPod      = "kube-proxy gets its kubeconfig from a ConfigMap"
)

var fileChecks = []check{
	{"1.1.1", "Only root can read the API server's manifest", mode("kube-apiserver", 0o600)},
	{"1.1.2", "root owns the API server's manifest", owner("kube-apiserver", root)},
	{"1.1.3", "Only root can read the controller manager's manifest", mode("kube-controller-manager", 0o600)},
	{"1.1.4", "root owns the controller manager's manifest", owner("kube-controller-manager", root)},
	{"1.1.5", "Only root can read the scheduler's manifest", mode("kube-scheduler", 0o600)},
	{"1.1.6", "root owns the scheduler's manifest", owner("kube-scheduler", root)},
	{"1.1.7", "Only root can read etcd's manifest", mode("etcd", 0o600)},
	{"1.1.8", "root owns etcd's manifest", owner("etcd", root)},
	{"1.1.9", "Only root can read the pod network's files", mode("cni", 0o600).explain(": mode 644", "The pod network writes them at each start. flannel's hold no secret; check those of any other.")},
	{"1.1.10", "root owns the pod network's files", owner("cni", root)},
	{"1.1.11", "Only its owner can enter etcd's directory", mode("data", 0o700)},
	{"1.1.12", "The user etcd owns etcd's directory", owner("data", "etcd:etcd").explain(": owner "+root, "kubeadm runs etcd as root. Another owner would only add an account that can read all data.")},
	{"1.1.13", "Only root can read the administrators' kubeconfigs", mode("admin", 0o600)},
	{"1.1.14", "root owns the administrators' kubeconfigs", owner("admin", root)},
	{"1.1.15", "Only root can read the scheduler's kubeconfig", mode("scheduler.conf", 0o600)},
	{"1.1.16", "root owns the scheduler's kubeconfig", owner("scheduler.conf", root)},
	{"1.1.17", "Only root can read the controller manager's kubeconfig", mode("controller-manager.conf", 0o600)},
	{"1.1.18", "root owns the controller manager's kubeconfig", owner("controller-manager.conf", root)},
	{"1.1.19", "root owns the certificates and keys", owner("pki", root)},
	{"1.1.20", "Only root can change the certificates", mode("certificates", 0o644)},
	{"1.1.21", "Only root can read the keys", mode("keys", 0o600)},

	{"4.1.1", "Only root can read the kubelet's unit", mode("unit", 0o600).explain(": mode 644", "systemd shows every unit to all users anyway. "+noSecret)},
	{"4.1.2", "root owns the kubelet's unit", owner("unit", root)},
	{"4.1.3", "Only root can read kube-proxy's kubeconfig", notApplicable(inPod)},
	{"4.1.4", "root owns kube-proxy's kubeconfig", notApplicable(inPod)},
	{"4.1.5", "Only root can read the kubelet's kubeconfig", mode("kubelet.conf", 0o600)},
	{"4.1.6", "root owns the kubelet's kubeconfig", owner("kubelet.conf", root)},
	{"4.1.7", "Only root can change the CA's certificate", mode("ca", 0o644)},
	{"4.1.8", "root owns the CA's certificate", owner("ca", root)},
	{"4.1.9", "Only root can read the kubelet's configuration", mode("config", 0o600).explain(": mode 644", "kubeadm writes it with this mode. "+noSecret)},
	{"4.1.10", "root owns the kubelet's configuration", owner("config", root)},
}

// optionalPlugin is an admission plugin that clusters run without unless they ask for it.
func optionalPlugin(name, why string) test {
	return flag(apiServer, "enable-admission-plugins", has(name)).explain("", why+" Add it to enable-admission-plugins if you want it.")
}

var apiServerChecks = []check{
	{"1.2.1", "The API refuses anonymous requests", anonymous},
	{"1.2.2", "No static tokens", flag(apiServer, "token-auth-file", is(""))},
	{"1.2.3", "Services cannot claim external IPs", optionalPlugin("DenyServiceExternalIPs", "Clusters without a cloud often publish Services that way.")},
	{"1.2.4", "The API server logs in to kubelets", given(apiServer, "kubelet-client-certificate", "kubelet-client-key")},
	{"1.2.5", "The API server verifies kubelets", given(apiServer, "kubelet-certificate-authority").explain(unset,
		"kubectl logs would fail on every node with a self-signed certificate. If apply has set up all nodes, /etc/kubernetes/pki/ca.crt works."+toAPIFlags)},
	{"1.2.6", "Requests are authorized", authorizers(lacks("AlwaysAllow"))},
	{"1.2.7", "The Node authorizer is on", authorizers(has("Node"))},
	{"1.2.8", "RBAC is on", authorizers(has("RBAC"))},
	{"1.2.9", "Events are rate-limited", optionalPlugin("EventRateLimit", "The plugin is alpha, and priority and fairness already limits requests.")},
	{"1.2.10", "AlwaysAdmit is off", flag(apiServer, "enable-admission-plugins", lacks("AlwaysAdmit"))},
	{"1.2.11", "Images are always pulled", optionalPlugin("AlwaysPullImages", "Hosts without a registry could start no pod.")},
	{"1.2.12", "The ServiceAccount plugin is on", flag(apiServer, "disable-admission-plugins", lacks("ServiceAccount"))},
	{"1.2.13", "The NamespaceLifecycle plugin is on", flag(apiServer, "disable-admission-plugins", lacks("NamespaceLifecycle"))},
	{"1.2.14", "The NodeRestriction plugin is on", flag(apiServer, "enable-admission-plugins", has("NodeRestriction"))},
	{"1.2.15", "The API server's profiler is off", flag(apiServer, "profiling", off)},
	{"1.2.16", "An audit log is written", auditLog},
	{"1.2.17", "Audit logs stay for 30 days", flag(apiServer, "audit-log-maxage", atLeast(30))},
	{"1.2.18", "Ten audit logs stay", flag(apiServer, "audit-log-maxbackup", atLeast(10))},
	{"1.2.19", "An audit log may reach 100 MB", flag(apiServer, "audit-log-maxsize", atLeast(100))},
	{"1.2.20", "Requests time out suitably", review("60 s unless --request-timeout is set")},
	{"1.2.21", "Deleted tokens stop working", flag(apiServer, "service-account-lookup", unsetOr(on))},
	{"1.2.22", "Service account tokens have a key of their own", given(apiServer, "service-account-key-file")},
	{"1.2.23", "The API server logs in to etcd", given(apiServer, "etcd-certfile", "etcd-keyfile")},
	{"1.2.24", "The API server has a certificate", given(apiServer, "tls-cert-file", "tls-private-key-file")},
	{"1.2.25", "The API server verifies client certificates", given(apiServer, "client-ca-file")},
	{"1.2.26", "The API server verifies etcd", given(apiServer, "etcd-cafile")},
	{"1.2.27", "Encryption at rest is configured", given(apiServer, "encryption-provider-config")},
	{"1.2.28", "Encryption at rest uses a good provider", encryption},
	{"1.2.29", "The API server offers only strong ciphers", flag(apiServer, "tls-cipher-suites", strongCiphers).explain(unset, goCiphers+toAPIFlags)},
	{"1.2.30", "Pods' tokens expire on time", flag(apiServer, "service-account-extend-token-expiration", off).explain(unset,
		"Workloads that never reread their token would fail after an hour."+toAPIFlags)},
}

var controlPlaneChecks = []check{
	{"1.3.1", "Ended pods are cleaned up", given(controllers, "terminated-pod-gc-threshold").explain(unset, "The default of 12,500 pods applies.")},
	{"1.3.2", "The controller manager's profiler is off", flag(controllers, "profiling", off)},
	{"1.3.3", "Each controller has its own account", flag(controllers, "use-service-account-credentials", on)},
	{"1.3.4", "The controller manager can sign tokens", given(controllers, "service-account-private-key-file")},
	{"1.3.5", "Pods get the cluster's CA", given(controllers, "root-ca-file")},
	{"1.3.6", "Kubelets may ask for serving certificates", flag(controllers, "feature-gates", func(list string) bool { return servingRotation(parseGates(list)) })},
	{"1.3.7", "The controller manager listens only on loopback", flag(controllers, "bind-address", loopback)},
	{"1.4.1", "The scheduler's profiler is off", schedulerProfiling},
	{"1.4.2", "The scheduler listens only on loopback", flag(scheduler, "bind-address", loopback)},

	{"2.1", "etcd serves clients over TLS", given(etcd, "cert-file", "key-file")},
	{"2.2", "etcd verifies its clients", flag(etcd, "client-cert-auth", on)},
	{"2.3", "etcd signs no certificate for clients itself", flag(etcd, "auto-tls", unsetOr(off))},
	{"2.4", "etcd serves peers over TLS", given(etcd, "peer-cert-file", "peer-key-file")},
	{"2.5", "etcd verifies its peers", flag(etcd, "peer-client-cert-auth", on)},
	{"2.6", "etcd signs no certificate for peers itself", flag(etcd, "peer-auto-tls", unsetOr(off))},
	{"2.7", "etcd has a CA of its own", ownCA},

	{"3.1.1", "People do not log in with certificates", review("see spec.authentication")},
	{"3.1.2", "People do not log in with service account tokens", review("")},
	{"3.1.3", "People do not log in with bootstrap tokens", review("ha-install deletes its own after each join")},
	{"3.2.1", "There is an audit policy", given(apiServer, "audit-policy-file")},
	{"3.2.2", "The audit policy covers what matters to you", review("read the file that --audit-policy-file names")},
}

func truth(b, want bool) (string, bool) { return fmt.Sprint(b), b == want }

var kubeletChecks = []check{
	{"4.2.1", "The kubelet refuses anonymous requests", setting("anonymous", func(c *kubeletConfig) (string, bool) { return truth(c.Authentication.Anonymous.Enabled, false) })},
	{"4.2.2", "The kubelet authorizes requests", setting("mode", func(c *kubeletConfig) (string, bool) { return c.Authorization.Mode, c.Authorization.Mode == "Webhook" })},
	{"4.2.3", "The kubelet verifies client certificates", setting("clientCAFile", func(c *kubeletConfig) (string, bool) {
		return c.Authentication.X509.ClientCAFile, c.Authentication.X509.ClientCAFile != ""
	})},
	{"4.2.4", "The read-only port is closed", setting("readOnlyPort", func(c *kubeletConfig) (string, bool) { return fmt.Sprint(c.ReadOnlyPort), c.ReadOnlyPort == 0 })},
	{"4.2.5", "Idle streams time out", setting("streamingConnectionIdleTimeout", func(c *kubeletConfig) (string, bool) {
		return c.StreamingConnectionIdleTimeout, c.StreamingConnectionIdleTimeout != "0s"
	})},
	{"4.2.6", "The kubelet manages its iptables chains", setting("makeIPTablesUtilChains", func(c *kubeletConfig) (string, bool) { return truth(c.MakeIPTablesUtilChains, true) })},
	{"4.2.7", "The Node has its host's name", nameOverride},
	{"4.2.8", "The kubelet's events are not cut off", setting("eventRecordQPS", func(c *kubeletConfig) (string, bool) {
		return fmt.Sprint(c.EventRecordQPS), c.EventRecordQPS == 0 || c.EventRecordQPS >= 5
	})},
	{"4.2.9", "The kubelet has a serving certificate", setting("tlsCertFile", func(c *kubeletConfig) (string, bool) {
		return c.TLSCertFile, c.ServerTLSBootstrap || c.TLSCertFile != "" && c.TLSPrivateKeyFile != ""
	}).explain(": none", "It serves /var/lib/kubelet/pki/kubelet.crt, which apply has the cluster's CA sign.")},
	{"4.2.10", "The kubelet renews its client certificate", setting("rotateCertificates", func(c *kubeletConfig) (string, bool) { return truth(c.RotateCertificates, true) })},
	{"4.2.11", "The kubelet may renew its serving certificate", setting("RotateKubeletServerCertificate", func(c *kubeletConfig) (string, bool) {
		return truth(servingRotation(c.FeatureGates), true)
	})},
	{"4.2.12", "The kubelet offers only strong ciphers", setting("tlsCipherSuites", func(c *kubeletConfig) (string, bool) {
		list := strings.Join(c.TLSCipherSuites, ",")
		return list, strongCiphers(list)
	}).explain(": none", goCiphers+toKubelet)},
	{"4.2.13", "Pods have a limit of processes", setting("podPidsLimit", func(c *kubeletConfig) (string, bool) {
		return fmt.Sprint(c.PodPidsLimit), c.PodPidsLimit > 0
	}).explain(": -1", "No one number fits all workloads."+toKubelet)},
	{"4.2.14", "Pods get a seccomp profile by default", setting("seccompDefault", func(c *kubeletConfig) (string, bool) {
		return truth(c.SeccompDefault, true)
	}).explain(": false", "The profile breaks some workloads."+toKubelet)},
	{"4.3.1", "kube-proxy's metrics listen only on loopback", proxyMetrics},
}
