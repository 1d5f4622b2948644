package audit

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"
)

func loopback(address string) bool {
	ip, err := netip.ParseAddr(address)
	return err == nil && ip.IsLoopback()
}

// anonymous also reads the AuthenticationConfiguration, which the flag must not be combined with.
func anonymous(f facts) verdict {
	v := flag(apiServer, "anonymous-auth", is("false"))(f)
	var config struct {
		Anonymous *struct {
			Enabled    bool
			Conditions []struct{ Path string }
		}
	}
	if v.result != Fail || yaml.Unmarshal([]byte(f.authentication), &config) != nil || config.Anonymous == nil {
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

func authorizer(name string) test {
	return func(f facts) verdict {
		if file := f.flags[apiServer]["authorization-config"]; file != "" {
			return review("read " + file)(f)
		}
		return flag(apiServer, "authorization-mode", has(name))(f)
	}
}

func encryption(f facts) verdict {
	if v := given(apiServer, "encryption-provider-config")(f); v.result != Pass {
		return v
	}
	if len(f.providers) == 0 {
		return verdict{result: Unchecked, seen: "no provider was found in the file"}
	}
	return passIf(is("aescbc", "kms", "secretbox")(f.providers[0]), "writes with "+f.providers[0])
}

func ownCA(f facts) verdict {
	if f.sharedCA {
		return passIf(false, "etcd trusts the cluster's CA")
	}
	return given(etcd, "trusted-ca-file")(f)
}

func nameOverride(f facts) verdict {
	v := flag(kubelet, "hostname-override", is(""))(f)
	if v.result == Fail && f.flags[kubelet]["hostname-override"] == f.name {
		return verdict{Explained, "--hostname-override has the inventory's name", "A host that is renamed keeps its Node, and its certificates have that name."}
	}
	return v
}

func proxyMetrics(f facts) verdict {
	switch {
	case f.apiErr != "":
		return verdict{result: Unchecked, seen: f.apiErr}
	case f.proxy == nil:
		return notApplicable("the cluster has no kube-proxy")(f)
	}
	address := cmp.Or(f.proxy.MetricsBindAddress, "127.0.0.1:10249")
	at, err := netip.ParseAddrPort(address)
	return passIf(err == nil && at.Addr().IsLoopback() || loopback(address), "metricsBindAddress: "+address)
}
