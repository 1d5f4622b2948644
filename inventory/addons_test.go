package inventory

import (
	"strings"
	"testing"
)

func TestAddons(t *testing.T) {
	for addons, want := range map[string]string{
		`{name: a, manifest: "https://example.com/a.yaml?raw=1"}, {name: b, chart: b.tgz, values: {x: [1]}, timeout: 10m}`: "",
		"{name: a, manifest: m, images: [busybox, Shop]}":                                                                  "images[1]: not the name of an image",
		"{name: a}":                                   "needs either manifest or chart",
		"{name: a, manifest: m, chart: c}":            "needs either manifest or chart",
		"{name: a, manifest: m}, {name: a, chart: c}": "addons[1].name: the same as",
		"{name: A_b, manifest: m}":                    "not a DNS label",
		"{name: a, manifest: m, values: {x: 1}}":      "has values, but no chart",
		`{name: a, chart: "oci://example.com/a"}`:     "needs the version of its chart",
		`{name: a, chart: "oci://example.com:5000/charts/a", version: 1.2.3+b}, {name: b, repository: "https://example.com/charts", chart: b, version: v1.2.3-rc.1}`: "",
		`{name: a, chart: "oci://example.com/a:1.2.3", version: 1.2.3}`:                                                                                              "the tag in version",
		`{name: a, chart: "oci://me:hunter2@example.com/a", version: 1.2.3}`:                                                                                         "without a login",
		`{name: a, repository: "https://me:hunter2@x", chart: a, version: 1.2.3}`:                                                                                    "without a login",
		`{name: a, repository: "https://x", chart: stable/a, version: 1.2.3}`:                                                                                        "without the repository's name",
		`{name: a, repository: "https://x", chart: a, version: ^1.2.3}`:                                                                                              "not an exact version",
		`{name: a, repository: "https://x", manifest: m}`:                                                                                                            "no manifests",
		`{name: a, repo: "https://x", chart: a}`:                                                                                                                     "did you mean repository?",
		`{name: a, chart: "http://example.com/a.tgz"}`:                                                                                                               "not an https URL",
		`{name: a, chart: "https://me:hunter2@x/a.tgz"}`:                                                                                                             "without a login",
		"{name: a, manifest: m, sha256: abc}":                                                                                                                        "only for a URL",
		"{name: a, manifest: m, privileged: true}":                                                                                                                   "name a namespace",
		"{name: a, manifest: m, timeout: soon}":                                                                                                                      "not a duration",
	} {
		_, warnings, err := Parse("f", []byte(edit(t, base, "software:", "addons: ["+addons+"]\n  software:")))
		if got := report(warnings, err); (got == "") != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s:\n got %s\nwant %s", addons, got, want)
		}
	}
}
