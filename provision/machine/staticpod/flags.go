package staticpod

import (
	"encoding/base64"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// EncryptionFlag names the API server's EncryptionConfiguration.
const EncryptionFlag = "encryption-provider-config"

// ParseManifest returns the zero Manifest for a file that the kubelet ignores.
func ParseManifest(content []byte) Manifest {
	if m, valid := parseManifest(base64.StdEncoding.EncodeToString(content)); valid {
		return m
	}
	return Manifest{}
}

// Flags returns the values by the flags' names, without dashes. Those of a repeated flag are joined by commas.
func (m Manifest) Flags() map[string]string {
	if len(m.Pod.Spec.Containers) == 0 {
		return nil
	}
	return joinedFlags(m.command())
}

// UsesProxy reports whether the component sends requests for URLs to an HTTP proxy.
func (m Manifest) UsesProxy() bool {
	return slices.ContainsFunc(m.Pod.Spec.Containers, func(c corev1.Container) bool {
		return slices.ContainsFunc(c.Env, func(e corev1.EnvVar) bool { return strings.EqualFold(e.Name, "HTTPS_PROXY") })
	})
}

// APIServerFlags is Flags for the process. It is nil unless exactly one runs.
func (m Master) APIServerFlags() map[string]string {
	if running := m.running(apiServer); len(running) == 1 {
		return joinedFlags(running[0].command)
	}
	return nil
}

func joinedFlags(command []string) map[string]string {
	flags := map[string]string{}
	for name, values := range flagsOf(command) {
		flags[strings.TrimLeft(name, "-")] = strings.Join(values, ",")
	}
	return flags
}
