package audit

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"k8s.io/client-go/util/cert"
	"sigs.k8s.io/yaml"
)

func loopback(address string) bool {
	ip, err := netip.ParseAddr(address)
	return err == nil && ip.IsLoopback()
}

// anonymous also reads the AuthenticationConfiguration, which the flag must not be combined with.
func anonymous(f facts) verdict {
	v := flag(apiServer, "anonymous-auth", off)(f)
	var config struct {
		Anonymous *struct {
			Enabled    bool
			Conditions []struct{ Path string }
		}
	}
	if v.result != Fail || f.flags[apiServer]["authentication-config"] == "" {
		return v
	}
	if !f.decode(authenticationText, &config) {
		return f.unreadable(apiServer, "authentication-config")
	}
	if config.Anonymous == nil {
		return v
	}
	if !config.Anonymous.Enabled {
		return passIf(true, "the authentication configuration disables them")
	}
	var paths []string
	for _, c := range config.Anonymous.Conditions {
		paths = append(paths, c.Path)
	}
	v.seen = "allowed for " + cmp.Or(strings.Join(paths, ", "), "all paths")
	if len(paths) > 0 && !slices.ContainsFunc(paths, func(p string) bool { return !is("/livez", "/readyz", "/healthz")(p) }) {
		v.result, v.why = Explained, "Balancers and kubelets need these health checks."
	}
	return v
}

// decode parses a file that a flag names, and reports whether it could.
func (f facts) decode(text string, into any) bool {
	return strings.TrimSpace(f.texts[text]) != "" && yaml.Unmarshal([]byte(f.texts[text]), into) == nil
}

func (f facts) unreadable(component, name string) verdict {
	return verdict{result: Unchecked, seen: "cannot read or parse --" + name + "=" + f.flags[component][name]}
}

// authorizers judges the API server's authorizers, separated by commas. They are in a file or in a
// flag. With neither, the API server allows everything.
func authorizers(good func(string) bool) test {
	return func(f facts) verdict {
		file := f.flags[apiServer]["authorization-config"]
		if file == "" {
			return flag(apiServer, "authorization-mode", func(modes string) bool { return good(cmp.Or(modes, "AlwaysAllow")) })(f)
		}
		var config struct{ Authorizers []struct{ Type string } }
		if !f.decode(authorizationText, &config) || len(config.Authorizers) == 0 {
			return f.unreadable(apiServer, "authorization-config")
		}
		var types []string
		for _, a := range config.Authorizers {
			types = append(types, a.Type)
		}
		list := strings.Join(types, ",")
		return passIf(good(list), file+" has "+list)
	}
}

// encryption judges the provider that writes Secrets: the first one of the first entry that covers them.
func encryption(f facts) verdict {
	const name = "encryption-provider-config"
	if v := given(apiServer, name)(f); v.result != Pass {
		return v
	}
	var config struct {
		Resources []struct {
			Resources []string
			Providers []map[string]*struct{}
		}
	}
	if !f.decode(encryptionText, &config) || len(config.Resources) == 0 {
		return f.unreadable(apiServer, name)
	}
	for _, entry := range config.Resources {
		if !slices.ContainsFunc(entry.Resources, is("secrets", "secrets.", "*.", "*.*")) || len(entry.Providers) == 0 {
			continue
		}
		for provider, settings := range entry.Providers[0] {
			if settings != nil {
				return passIf(is("aescbc", "kms", "secretbox")(provider), "writes with "+provider)
			}
		}
		return f.unreadable(apiServer, name)
	}
	return passIf(false, "the file does not cover Secrets")
}

// ownCA fails if etcd trusts any key that the API server trusts for its clients.
func ownCA(f facts) verdict {
	v := given(etcd, "trusted-ca-file")(f)
	if v.result != Pass {
		return v
	}
	own, err := cert.ParseCertsPEM([]byte(f.texts[etcdCAText]))
	if err != nil {
		return f.unreadable(etcd, "trusted-ca-file")
	}
	if v := given(apiServer, "client-ca-file")(f); v.result == Unchecked {
		return v
	}
	clusters, err := cert.ParseCertsPEM([]byte(f.texts[clusterCAText]))
	if err != nil {
		return f.unreadable(apiServer, "client-ca-file")
	}
	for _, ca := range clusters {
		if slices.ContainsFunc(own, func(c *x509.Certificate) bool {
			return bytes.Equal(c.RawSubjectPublicKeyInfo, ca.RawSubjectPublicKeyInfo)
		}) {
			return passIf(false, "etcd trusts the cluster's CA")
		}
	}
	return v
}

// auditLog also wants a policy, without which the API server writes nothing to the path.
func auditLog(f facts) verdict {
	if v := given(apiServer, "audit-policy-file")(f); v.result != Pass {
		return v
	}
	return flag(apiServer, "audit-log-path", func(path string) bool { return path != "" && path != "/dev/null" })(f)
}

// schedulerProfiling follows the scheduler, which ignores --profiling when it has a configuration file.
func schedulerProfiling(f facts) verdict {
	file := f.flags[scheduler]["config"]
	if file == "" {
		return flag(scheduler, "profiling", off)(f)
	}
	config := struct{ EnableProfiling bool }{true}
	if !f.decode(schedulerText, &config) {
		return f.unreadable(scheduler, "config")
	}
	return passIf(!config.EnableProfiling, fmt.Sprintf("%s: enableProfiling: %t", file, config.EnableProfiling))
}

// servingRotation reports whether feature gates leave RotateKubeletServerCertificate on, which is beta.
func servingRotation(gates map[string]bool) bool {
	for _, name := range []string{"RotateKubeletServerCertificate", "AllBeta"} {
		if on, set := gates[name]; set {
			return on
		}
	}
	return true
}

// parseGates reads the value of --feature-gates. A name may begin with its component, as in kube:Name.
func parseGates(list string) map[string]bool {
	gates := map[string]bool{}
	for pair := range strings.SplitSeq(list, ",") {
		name, value, _ := strings.Cut(pair, "=")
		gates[strings.TrimSpace(name[strings.Index(name, ":")+1:])] = on(strings.TrimSpace(value))
	}
	return gates
}

func nameOverride(f facts) verdict {
	v := flag(kubelet, "hostname-override", is(""))(f)
	if v.result == Fail && f.flags[kubelet]["hostname-override"] == f.name {
		return verdict{Explained, "--hostname-override has the inventory's name", "A host that is renamed keeps its Node, and its certificates have that name."}
	}
	return v
}

// proxyMetrics judges the file of the running kube-proxy, or else the ConfigMap that it would start with.
func proxyMetrics(f facts) verdict {
	switch running := new(proxyConfig); {
	case f.decode(proxyText, running):
		f.proxy = running
	case f.apiErr != "":
		return verdict{result: Unchecked, seen: f.apiErr}
	case f.proxy == nil:
		return notApplicable("the cluster has no kube-proxy")(f)
	}
	address := cmp.Or(f.proxy.MetricsBindAddress, "127.0.0.1:10249")
	at, err := netip.ParseAddrPort(address)
	return passIf(err == nil && at.Addr().IsLoopback() || loopback(address), "metricsBindAddress: "+address)
}
