package inventory

import (
	_ "crypto/sha256" // for the digests of images
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"

	"github.com/ha-install/ha-install/inventory/serverurl"
	"github.com/ha-install/ha-install/inventory/strictyaml"
)

// Addon is software that apply keeps in the cluster. It has a manifest or a chart.
type Addon struct {
	// The addon's name, a DNS label. It is also a chart's release name.
	Name string `json:"name"`
	// A YAML file, a directory of them, or an https URL. A path is relative to the inventory. Set either
	// manifest or chart. Default: none.
	Manifest string `json:"manifest,omitempty"`
	// A Helm chart: a directory, an archive, the https URL of an archive, an oci:// address, or the chart's
	// name in repository. Default: none.
	Chart string `json:"chart,omitempty"`
	// The https URL of the Helm repository that has the chart. Default: none.
	Repository string `json:"repository,omitempty"`
	// The exact version of a chart from a repository or an oci:// address, such as 1.2.3. Default: none.
	Version string `json:"version,omitempty"`
	// The sum that a downloaded manifest or chart archive must have. A pinned file is downloaded only once.
	// Default: the content is not pinned.
	SHA256 string `json:"sha256,omitempty"`
	// More images for bundle create, which finds only those of the containers in the addon's objects. List
	// those that an operator starts. Default: none.
	Images []string `json:"images,omitempty"`
	// The chart's values, merged over those of valuesFile. Default: none.
	Values map[string]any `json:"values,omitempty"`
	// A YAML file with the chart's values. The path is relative to the inventory. Default: none.
	ValuesFile string `json:"valuesFile,omitempty"`
	// Values that are texts from this machine's environment, merged over all others. Each key is a value's
	// path, such as auth.password, and names a variable. Default: none.
	ValuesFromEnv map[string]string `json:"valuesFromEnv,omitempty"`
	// Whether to leave out the chart's directory crds, because another addon has those definitions. Default: false.
	SkipDefinitions bool `json:"skipDefinitions,omitempty"`
	// Whether to leave the values unchecked by the chart's schema, which may need a download. Default: false.
	SkipSchema bool `json:"skipSchema,omitempty"`
	// The login for the repository, or for the server of an https URL. Default: none.
	Login *AddonLogin `json:"login,omitempty"`
	// The namespace of the objects that name none. apply creates it if it is missing. Default: the
	// namespace default.
	Namespace string `json:"namespace,omitempty"`
	// Whether to label the namespace, so that its pods may use the host's network and files. Default:
	// false.
	Privileged bool `json:"privileged,omitempty"`
	// How long apply waits for the addon to become healthy. Default: 5m.
	Timeout string `json:"timeout,omitempty"`
}

// AddonLogin is sent by HTTP's basic authentication.
type AddonLogin struct {
	// The user's name.
	Username string `json:"username"`
	// The environment variable that has the password or token.
	PasswordFromEnv string `json:"passwordFromEnv"`
}

// Source returns the manifest or the chart.
func (a Addon) Source() string { return a.Manifest + a.Chart }

// IsURL reports whether the source is downloaded.
func (a Addon) IsURL() bool { return a.Repository != "" || strings.Contains(a.Source(), "://") }

// Patience returns the timeout.
func (a Addon) Patience() time.Duration {
	if d, err := time.ParseDuration(a.Timeout); err == nil {
		return d
	}
	return 5 * time.Minute
}

var (
	sha256Sum    = regexp.MustCompile(`^(sha256:)?[0-9a-fA-F]{64}$`)
	variableName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)
	ociChart     = regexp.MustCompile(`^oci://[A-Za-z0-9.-]+(:[0-9]+)?(/[a-z0-9._-]+)+$`)
	chartVersion = regexp.MustCompile(`^v?[0-9]+\.[0-9]+\.[0-9]+([-+][0-9A-Za-z.+-]+)?$`)
)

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
		v.addonSecrets(at, a)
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
	case a.Repository != "" && a.Chart == "":
		v.err(at+".repository", "has charts, but no manifests", "remove it")
	case a.Repository != "":
		v.addonURL(at+".repository", a.Repository)
		if strings.ContainsAny(a.Chart, "/:") {
			v.err(field, "not the name of a chart in the repository", "want one such as cilium, without the repository's name")
		}
	case strings.HasPrefix(a.Chart, "oci://"):
		if !ociChart.MatchString(a.Chart) {
			v.err(field, "not a chart's address without a login and a tag", "want one such as oci://ghcr.io/example/charts/shop, and the tag in version")
		}
	case a.IsURL():
		v.addonURL(field, a.Source())
	}
	v.addonVersion(at, a)
	for i, image := range a.Images {
		if _, err := reference.ParseDockerRef(image); err != nil {
			v.err(fmt.Sprintf("%s.images[%d]", at, i), "not the name of an image", "want one such as ghcr.io/example/shop:1.2.3")
		}
	}
	if a.Chart == "" && (a.Values != nil || a.ValuesFile != "" || a.ValuesFromEnv != nil) {
		v.err(at, "has values, but no chart", "remove them")
	}
	if a.Chart == "" && (a.SkipDefinitions || a.SkipSchema) {
		v.err(at, "skips parts of a chart, but has none", "remove skipDefinitions and skipSchema")
	}
	if a.SHA256 != "" && (!a.IsURL() || !sha256Sum.MatchString(a.SHA256)) {
		v.err(at+".sha256", "not the sum of a URL's content", "want 64 hexadecimal digits, and only for a URL")
	}
}

// addonSecrets never quotes what should be a variable's name, since it may be the secret itself.
func (v *validator) addonSecrets(at string, a Addon) {
	const hint = "want one such as SHOP_PASSWORD, without a dollar sign"
	for _, path := range slices.Sorted(maps.Keys(a.ValuesFromEnv)) {
		if field := strictyaml.Child(at+".valuesFromEnv", path); slices.Contains(strings.Split(path, "."), "") {
			v.err(field, "not the path of a value", "want keys with dots between them, such as auth.password")
		} else if !variableName.MatchString(a.ValuesFromEnv[path]) {
			v.err(field, "not the name of an environment variable", hint)
		}
	}
	switch {
	case a.Login == nil:
	case !a.IsURL() || strings.HasPrefix(a.Chart, "oci://"):
		v.err(at+".login", "only for a repository or an https URL", "remove it; a registry gets the login of docker login or podman login")
	case v.required(at+".login.username", a.Login.Username, "want the user's name") && !variableName.MatchString(a.Login.PasswordFromEnv):
		v.err(at+".login.passwordFromEnv", "not the name of an environment variable", hint)
	}
}

func (v *validator) addonURL(field, text string) {
	address, _, _ := strings.Cut(text, "?")
	if u, err := serverurl.Mirror(address); err != nil || u.User != nil {
		v.err(field, "not an https URL without a login", "correct it, and give a login in the field login")
	}
}

// addonVersion takes no range: the same inventory must give the same cluster.
func (v *validator) addonVersion(at string, a Addon) {
	switch needed := a.Chart != "" && a.Repository != "" || strings.HasPrefix(a.Chart, "oci://"); {
	case !needed && a.Version != "":
		v.err(at+".version", "only for a chart from a repository or a registry", "an addon has the version of its manifest or chart: name the file or URL of that version")
	case needed && a.Version == "":
		v.err(at, "needs the version of its chart", "set version to one such as 1.2.3")
	case needed && !chartVersion.MatchString(a.Version):
		v.err(at+".version", "not an exact version", "want one such as 1.2.3")
	}
}
