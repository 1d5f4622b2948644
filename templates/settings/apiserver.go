package settings

import (
	"fmt"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates"
)

func authorizationFlags(c *component) {
	const flag = "authorization-mode"
	if c.value("authorization-config") != "" {
		if c.has(flag) {
			c.refuse(flag, "the API server does not start with both authorization-mode and authorization-config", "remove it, and list Node and RBAC in the file")
		}
		return
	}
	c.oneOf(flag, "Node", "RBAC", "Webhook", "ABAC", "AlwaysAllow", "AlwaysDeny")
	modes := c.list(flag)
	has := func(mode string) bool { return slices.Contains(modes, mode) }
	if c.has(flag) && !(has("Node") && has("RBAC")) && !has("AlwaysAllow") && !has("Webhook") && !has("ABAC") {
		c.refuse(flag, "this replaces Node,RBAC, and kubelets and controllers need both", "write Node,RBAC")
	}
	for _, pair := range [][2]string{{"Webhook", "authorization-webhook-config-file"}, {"ABAC", "authorization-policy-file"}} {
		switch mode, file := pair[0], pair[1]; {
		case has(mode) && c.value(file) == "":
			c.refuse(flag, "the mode "+mode+" needs a file", "add "+file)
		case !has(mode) && c.value(file) != "":
			c.refuse(file, "the API server does not start with this file unless its mode is on", "set authorization-mode to Node,RBAC,"+mode)
		}
	}
}

func admissionFlags(c *component) {
	const enable, disable = "enable-admission-plugins", "disable-admission-plugins"
	enabled := c.list(enable)
	if !c.has(enable) {
		enabled = []string{"NodeRestriction"} // kubeadm's
	}
	if c.has("admission-control") {
		c.refuse("admission-control", "the API server does not start with it beside kubeadm's "+enable, "write "+enable)
	}
	for _, flag := range []string{enable, disable} {
		for _, plugin := range c.list(flag) {
			if c.catalog != nil && !slices.Contains(c.catalog.AdmissionPlugins, plugin) {
				c.refuse(flag, fmt.Sprintf("Kubernetes 1.%d has no admission plugin %q", c.release.Minor(), plugin), "check its spelling, or remove it")
			} else if flag == disable && slices.Contains(enabled, plugin) {
				c.refuse(flag, plugin+" is both enabled and disabled", "remove it here, or set "+enable+" without it")
			}
		}
	}
	if slices.Contains(enabled, "ImagePolicyWebhook") && c.value("admission-control-config-file") == templates.AdmissionConfigPath {
		c.refuse(enable, "the API server does not start with ImagePolicyWebhook unconfigured", "name your own admission-control-config-file")
	}
	if !slices.Contains(enabled, "NodeRestriction") {
		c.warn(enable, "without NodeRestriction, a kubelet may change other nodes", "add NodeRestriction, and do not disable it")
	}
	if slices.Contains(enabled, "AlwaysPullImages") && c.cluster.Spec.Software.Source != inventory.SourceInstalled {
		c.warn(enable, "with AlwaysPullImages no pod starts from the bundle's images, not even DNS or the installer's probe", "remove it, or serve all of them from a registry mirror")
	}
}

func apiServerFlags(c *component) {
	c.oneOf("audit-log-format", "json", "legacy")
	c.oneOf("audit-log-mode", "batch", "blocking", "blocking-strict")
	if log := c.value("audit-log-path"); log != "" && log != "-" && log != "/dev/stdout" {
		hint := "write a path in " + templates.AuditLogDir + ", or add a writable volume to apiServer.extraVolumes"
		if v, ok := c.volumeOf(log); v.ReadOnly {
			c.refuse("audit-log-path", "the audit log is on a read-only volume", hint)
		} else if !ok {
			c.warn("audit-log-path", "the audit log is not on a volume, and is lost with the container", hint)
		}
	}
	if chance := c.number("goaway-chance", 0); chance < 0 || chance > 0.02 {
		c.refuse("goaway-chance", "the API server does not start with this chance", "want 0 to 0.02")
	}
	if d := c.duration("service-account-max-token-expiration", 0); d != 0 && d < time.Hour {
		c.refuse("service-account-max-token-expiration", "the API server does not start with so short a time", "want 1h or more")
	}
	switch flag := "encryption-provider-config"; {
	case c.cluster.IsAdopted():
	case c.value(flag) == "":
		c.warn(flag, "this turns encryption at rest off, which a cluster that encrypts refuses", "remove it, unless the cluster was made with it")
	case c.value(flag) != templates.EncryptionConfigPath:
		c.warn(flag, "Secrets are encrypted by default; backups hold only the installer's key, and Secrets written with that key need it", "remove it in a new cluster, or keep a copy of your file")
	}
	if c.off("enable-bootstrap-token-auth") {
		c.warn("enable-bootstrap-token-auth", "no worker can join without bootstrap tokens", "remove it before you add or replace one")
	}
	if proxy, _ := c.cluster.Spec.Kubeadm.ClusterConfiguration["proxy"].(map[string]any); c.off("allow-privileged") && proxy["disabled"] != true {
		c.refuse("allow-privileged", "the API server would reject kube-proxy, which is privileged", "remove it: Pod Security already rejects privileged pods in ordinary namespaces")
	}
}
