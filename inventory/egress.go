package inventory

import (
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"github.com/ha-install/ha-install/inventory/serverurl"
)

// Proxy is the HTTP proxy of containerd and the kubelet on every node.
type Proxy struct {
	// The proxy for http:// addresses, such as http://proxy.example.com:3128. Default: none.
	HTTP string `json:"http,omitempty"`
	// The proxy for https:// addresses, which registries have. Default: the same as http.
	HTTPS string `json:"https,omitempty"`
	// Names, domains and networks that nodes reach directly. ha-install adds the cluster's own. Default:
	// only the cluster's own.
	NoProxy []string `json:"noProxy,omitempty"`
	// A file that holds USER:PASSWORD for the proxy. The path is relative to the inventory, or starts with
	// ~/. Default: no login.
	CredentialsFile string `json:"credentialsFile,omitempty"`
}

// IsZero reports whether there is no proxy.
func (p Proxy) IsZero() bool { return p.HTTP == "" && p.HTTPS == "" }

// Registry says how nodes reach one image registry. The CA and the login are the mirror's, if
// there is one.
type Registry struct {
	// The registry as image names spell it, such as docker.io or registry.example.com:5000. The name
	// _default stands for all others.
	Name string `json:"name"`
	// A server that is asked first, such as https://mirror.example.com. For a Harbor project, end it with
	// /v2/PROJECT. Default: none.
	Mirror string `json:"mirror,omitempty"`
	// A file with CA certificates that verify the mirror, or the registry if it has no mirror. The path is
	// relative to the inventory, or starts with ~/. Default: only the host's CAs.
	CAFile string `json:"caFile,omitempty"`
	// A file that holds USER:PASSWORD for the mirror, or the registry if it has no mirror. Every pod can
	// pull with it. The path is relative to the inventory, or starts with ~/. Default: no login.
	CredentialsFile string `json:"credentialsFile,omitempty"`
}

// anyRegistry is containerd's name for all registries without settings of their own.
const anyRegistry = "_default"

var (
	registryName = regexp.MustCompile(`^[a-z0-9]([a-z0-9.-]*[a-z0-9])?(:[0-9]+)?$`)
	noProxyItem  = regexp.MustCompile(`^[][A-Za-z0-9*._:/, -]+$`)
)

func canonicalRegistry(text string) string {
	switch name := strings.TrimSuffix(strings.TrimPrefix(strings.ToLower(text), "https://"), "/"); name {
	case "*":
		return anyRegistry
	case "index.docker.io", "registry-1.docker.io":
		return "docker.io"
	default:
		return name
	}
}

func (v *validator) proxy() {
	const path = "spec.proxy"
	p := v.c.Spec.Proxy
	if p.IsZero() && (len(p.NoProxy) > 0 || p.CredentialsFile != "") {
		v.err(path+".http", "missing", "want the proxy's address, such as http://proxy.example.com:3128")
	}
	for field, text := range map[string]string{".http": p.HTTP, ".https": p.HTTPS} {
		if text != "" {
			v.server(path+field, text, "http")
		}
	}
	for i, item := range p.NoProxy {
		if !noProxyItem.MatchString(item) {
			v.err(fmt.Sprintf("%s.noProxy[%d]", path, i), "not a name, domain or network", "want one such as .example.com or 10.0.0.0/8")
		}
	}
}

// server checks an address whose scheme has a default. It never quotes one: it may hold a password.
func (v *validator) server(path, text, scheme string) *url.URL {
	u, err := serverurl.Parse(text, scheme)
	switch {
	case err != nil:
		v.err(path, "not a server's address", "want one such as "+scheme+"://server.example.com:8080")
	case u.User != nil:
		v.err(path, "the address holds a login", "put USER:PASSWORD into a file, and name it in credentialsFile")
	}
	return u
}

func (v *validator) registries() {
	first := map[string]string{}
	for i, r := range v.c.Spec.Registries {
		at := fmt.Sprintf("spec.registries[%d]", i)
		const want = "want the first part of an image's name, such as docker.io"
		switch {
		case !v.required(at+".name", r.Name, want):
		case r.Name != anyRegistry && !registryName.MatchString(r.Name):
			v.err(at+".name", "not the name of a registry", want)
		case first[r.Name] != "":
			v.err(at+".name", "the same as "+v.line(first[r.Name]), "merge the two")
		case r == Registry{Name: r.Name}:
			v.err(at, "sets nothing", "add mirror, caFile or credentialsFile")
		case r.Name == anyRegistry && r.Mirror == "" && r.CredentialsFile != "":
			v.err(at+".credentialsFile", "every registry would get this login", "name the registry, or a mirror")
		}
		first[r.Name] = at + ".name"
		if r.Mirror == "" {
			continue
		}
		if u := v.server(at+".mirror", r.Mirror, "https"); u != nil && u.Scheme == "http" {
			v.err(at+".mirror", "plain HTTP would let others change the images", "use https://, and name its CA in caFile")
		}
	}
}
