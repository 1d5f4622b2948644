package inventory

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory/serverurl"
)

// Addon is software that apply keeps in the cluster. It has a manifest or a chart.
type Addon struct {
	// The addon's name, a DNS label. It is also a chart's release name.
	Name string `json:"name"`
	// A YAML file, a directory of them, or an https URL. A path is relative to the inventory. Set either
	// manifest or chart. Default: none.
	Manifest string `json:"manifest,omitempty"`
	// A Helm chart's archive or directory, or the archive's https URL. Your machine needs helm. Default:
	// none.
	Chart string `json:"chart,omitempty"`
	// The sum that the content of the URL must have. A pinned URL is downloaded only once. Default: the
	// content is not pinned.
	SHA256 string `json:"sha256,omitempty"`
	// The chart's values, merged over those of valuesFile. Default: none.
	Values map[string]any `json:"values,omitempty"`
	// A YAML file with the chart's values. The path is relative to the inventory. Default: none.
	ValuesFile string `json:"valuesFile,omitempty"`
	// The namespace of the objects that name none. apply creates it if it is missing. Default: the
	// namespace default.
	Namespace string `json:"namespace,omitempty"`
	// Whether to label the namespace, so that its pods may use the host's network and files. Default:
	// false.
	Privileged bool `json:"privileged,omitempty"`
	// How long apply waits for the addon to become healthy. Default: 5m.
	Timeout string `json:"timeout,omitempty"`
}

// Source returns the manifest or the chart.
func (a Addon) Source() string { return a.Manifest + a.Chart }

// IsURL reports whether the source is downloaded.
func (a Addon) IsURL() bool { return strings.Contains(a.Source(), "://") }

// Patience returns the timeout.
func (a Addon) Patience() time.Duration {
	if d, err := time.ParseDuration(a.Timeout); err == nil {
		return d
	}
	return 5 * time.Minute
}

var sha256Sum = regexp.MustCompile(`^(sha256:)?[0-9a-fA-F]{64}$`)

func (v *validator) addons() {
	first := map[string]string{}
	for i, a := range v.c.Spec.Addons {
		at := fmt.Sprintf("spec.addons[%d]", i)
		if v.required(at+".name", a.Name, "want one such as metrics-server") {
			v.label(at+".name", a.Name)
			if first[a.Name] != "" {
				v.err(at+".name", "the same as "+v.line(first[a.Name]), "give each addon its own name")
			}
			first[a.Name] = at + ".name"
		}
		v.addonSource(at, a)
		if a.Namespace != "" {
			v.label(at+".namespace", a.Namespace)
		} else if a.Privileged {
			v.err(at+".privileged", "would open the namespace default", "name a namespace")
		}
		if d, err := time.ParseDuration(a.Timeout); a.Timeout != "" && (err != nil || d < time.Second) {
			v.err(at+".timeout", "not a duration of a second or more", "want one such as 10m")
		}
	}
}

func (v *validator) addonSource(at string, a Addon) {
	field := at + ".manifest"
	if a.Chart != "" {
		field = at + ".chart"
	}
	switch {
	case (a.Manifest == "") == (a.Chart == ""):
		v.err(at, "needs either manifest or chart", "set one of them")
	case strings.HasPrefix(a.Chart, "oci://"):
		v.err(field, "charts are not pulled from registries", "run helm pull with this address, and name the file")
	case a.IsURL():
		address, _, _ := strings.Cut(a.Source(), "?")
		if u, err := serverurl.Mirror(address); err != nil || u.User != nil {
			v.err(field, "not an https URL without a login", "correct it, or download the file and name that")
		}
	}
	if a.Chart == "" && (a.Values != nil || a.ValuesFile != "") {
		v.err(at, "has values, but no chart", "remove them")
	}
	if a.SHA256 != "" && (!a.IsURL() || !sha256Sum.MatchString(a.SHA256)) {
		v.err(at+".sha256", "not the sum of a URL's content", "want 64 hexadecimal digits, and only for a URL")
	}
}
