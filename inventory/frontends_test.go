package inventory

import (
	"strings"
	"testing"
)

func TestFrontendsFirewallAndEgress(t *testing.T) {
	frontends := func(list string) string { return "loadBalancer: {frontends: [" + list + "]}" }
	for fields, want := range map[string]string{
		frontends("{name: https, port: 443, targetPort: 30443}, {name: http, port: 80}"): "",
		frontends("{name: a}"):                              "frontends[0].port: missing",
		frontends("{name: a, port: 6443}"):                  "taken by the API's endpoint",
		frontends("{name: a, port: 1}, {name: b, port: 1}"): "frontends[1].port: 1 is taken by spec.loadBalancer.frontends[0]",
		frontends("{name: a, port: 1}, {name: a, port: 2}"): "frontends[1].name: the same as",
		frontends("{name: a, port: 1, hosts: [CP-1]}"):      "did you mean cp-1?",
		frontends("{name: a, port: 1, maxConnections: 0}"):  "out of range",
		"failover: Fast":                      "",
		"failover: faster":                    "did you mean fast?",
		"firewall: Manage":                    "",
		"firewall: managed":                   "did you mean manage?",
		"cni: {port: 8473}":                   "",
		"cni: {port: 8473, backend: host-gw}": "only Cilium and flannel's vxlan have a port",
		`proxy: {http: "proxy.example.com:3128", noProxy: [".example.com, 10.0.0.0/8"]}`: "",
		`proxy: {https: "http://ops:hunter2@proxy"}`:                                     "name it in credentialsFile",
		"proxy: {noProxy: [a]}": "spec.proxy.http: missing",
		`registries: [{name: "https://Docker.io/", mirror: mirror.example.com}, {name: "*", mirror: m/v2/all}]`: "",
		"registries: [{name: docker.io, mirror: m}, {name: index.docker.io, caFile: ca}]":                       "registries[1].name: the same as",
		"registries: [{name: ../etc, mirror: m}]":                                                               "not the name of a registry",
		`registries: [{name: a, mirror: "http://m"}]`:                                                           "plain HTTP",
		"registries: [{name: _default, credentialsFile: login}]":                                                "every registry would get this login",
	} {
		_, warnings, err := Parse("f", []byte(edit(t, base, "software:", fields+"\n  software:")))
		if got := report(warnings, err); (got == "") != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s:\n got %s\nwant %s", fields, got, want)
		}
	}
}
