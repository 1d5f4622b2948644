package inventory

import (
	"strings"
	"testing"
)

func TestSoftwareFromUpstream(t *testing.T) {
	for fields, want := range map[string]string{
		"":                 "",
		"source: Upstream": "",
		"mirror: {files: mirror.example.com/files/, images: 'https://registry.example.com:5000/k8s'}": "",
		"mirror: {files: 'http://127.0.0.1:8080'}, skipSignatures: [ALL], versions: {runc: v1.6.0}":   "",
		"mirror: {files: 'http://mirror.example.com'}":                                                "mirror.files: the mirror uses plain HTTP",
		"mirror: {files: 'https://me:hunter2@mirror.example.com'}":                                    "HA_INSTALL_MIRROR_FILES",
		"mirror: {images: 'me:hunter2@registry.example.com'}":                                         "docker login",
		"mirror: {files: /srv/files}":                                                                 "not a server's address",
		"mirrorFor: {ghcr.io/flannel-io: m.example.com/flannel}, extraTrust: more.pem":                "",
		"mirrorFor: {gcr.io: m.example.com}":                                                          "not a source",
		"mirrorFor: {dl.k8s.io: 'https://me:hunter2@m.example.com'}":                                  "HA_INSTALL_MIRROR_FOR",
		"mirrorFor: {dl.k8s.io: ''}":                                                                  "not a server's address",
		"skipSignatures: [kubctl]":                                                                    "kubectl",
		"versions: {containerd: 1.7.36}":                                                              "too old",
		"versions: {runc: latest}":                                                                    "three numbers",
		"bundle: b.tar, trust: keys.pem":                                                              "nothing is downloaded with source bundle",
		"bundle: ''":                                                                                  "spec.software.bundle",
	} {
		c, _, err := Parse("f", []byte(edit(t, base, "\n    bundle: bundle.tar\n", " {"+fields+"}\n")))
		switch {
		case want == "" && (err != nil || c.Spec.Software.Source != SourceUpstream):
			t.Errorf("%s: %v", fields, err)
		case want != "" && (err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2")):
			t.Errorf("%s: %v, want %q", fields, err, want)
		}
	}
}
