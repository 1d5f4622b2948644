package templates

import (
	_ "embed"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
)

var (
	//go:embed files/audit-policy.yaml
	auditPolicy []byte
	//go:embed files/admission.yaml
	admissionConfig []byte
)

// EncryptionKeySize is the length of secretbox's key.
const EncryptionKeySize = 32

// EncryptionConfig returns the configuration that encrypts Secrets at rest with
// secretbox (XSalsa20-Poly1305). The key is made once for a cluster and must be
// equal on every master; what was written without it stays readable (identity).
func EncryptionConfig(key [EncryptionKeySize]byte) []byte {
	return fmt.Appendf(nil, `apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers:
  - secretbox:
      keys:
      - name: key1
        secret: %s
  - identity: {}
`, base64.StdEncoding.EncodeToString(key[:]))
}

// EncryptionFile is the configuration as a file, whether just made by
// EncryptionConfig or read from another master.
func EncryptionFile(content []byte) File {
	return File{Path: EncryptionConfigPath, Mode: 0o600, Content: content, Secret: true}
}

// authenticationConfig limits anonymous access to the health endpoints, for the
// kubelet's probes and the balancer. Joins use file discovery, so they need no
// anonymous access to the cluster-info ConfigMap.
func authenticationConfig(c *inventory.Cluster) ([]byte, error) {
	v, err := Release(c)
	if err != nil {
		return nil, err
	}
	api := "v1"
	if v.Minor() < 34 {
		api = "v1beta1"
	}
	var jwt []byte
	if len(c.Spec.Authentication.JWT) > 0 {
		if jwt, err = yaml.Marshal(c.Spec.Authentication); err != nil {
			return nil, fmt.Errorf("spec.authentication: %w", err)
		}
	}
	// An API server refuses to reload a file whose anonymous section has changed.
	return fmt.Appendf(nil, `apiVersion: apiserver.config.k8s.io/%s
kind: AuthenticationConfiguration
anonymous:
  enabled: true
  conditions:
  - path: /livez
  - path: /readyz
  - path: /healthz
%s`, api, jwt), nil
}

// AuthenticationFile is the AuthenticationConfiguration, which running API servers reload.
func AuthenticationFile(c *inventory.Cluster) (File, error) {
	content, err := authenticationConfig(c)
	return File{Path: AuthenticationPath, Mode: 0o600, Content: content}, err
}

// eventRateLimit has the limit for namespaces from Kubernetes' own example. The CIS
// benchmark asks for this plugin, and an API server does not start with it unconfigured.
const eventRateLimit = `- name: EventRateLimit
  configuration:
    apiVersion: eventratelimit.admission.k8s.io/v1alpha1
    kind: Configuration
    limits:
    - {type: Namespace, qps: 50, burst: 100, cacheSize: 2000}
`

// admission configures the admission plugins, unless the inventory names a file of its own.
func admission(c *inventory.Cluster) []byte {
	limited := false
	for _, arg := range c.Spec.Kubeadm.ExtraArgs("apiServer") {
		if arg.Name == "admission-control-config-file" && arg.Value != AdmissionConfigPath {
			return admissionConfig
		}
		limited = limited || arg.Name == "enable-admission-plugins" && strings.Contains(arg.Value, "EventRateLimit")
	}
	if !limited {
		return admissionConfig
	}
	return slices.Concat(admissionConfig, []byte(eventRateLimit))
}

// apiServerFiles returns the files that every API server reads, except the
// encryption key, which is generated once: see EncryptionFile.
func apiServerFiles(c *inventory.Cluster) ([]File, error) {
	authentication, err := AuthenticationFile(c)
	if err != nil {
		return nil, err
	}
	return []File{
		{Path: AuditPolicyPath, Mode: 0o600, Content: auditPolicy},
		{Path: AdmissionConfigPath, Mode: 0o600, Content: admission(c)},
		authentication,
	}, nil
}
