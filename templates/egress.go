package templates

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"golang.org/x/net/http/httpproxy"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/serverurl"
)

// Header begins every file that a later run must recognize as ours.
const Header = "# Written by ha-install"

// ProxyPath holds the proxy's variables. Unlike a unit's Environment, only root can read them there.
const ProxyPath = "/etc/default/ha-install-proxy"

var proxyDropIns = []string{
	"/etc/systemd/system/containerd.service.d/20-ha-install-proxy.conf",
	"/etc/systemd/system/kubelet.service.d/20-ha-install-proxy.conf",
}

const registryCAName = "ha-install-ca.pem"

// EgressPatterns match all that EgressFiles can return, for any inventory.
func EgressPatterns() []string {
	return append([]string{ProxyPath, RegistryConfigDir + "/*/hosts.toml", RegistryConfigDir + "/*/" + registryCAName}, proxyDropIns...)
}

// Access is the content of the files that a proxy or a registry names.
type Access struct {
	Login string // USER:PASSWORD
	CA    []byte
}

// Egress is what EgressFiles needs beside the inventory.
type Egress struct {
	Proxy      Access
	Registries map[string]Access // by name
}

// EgressFiles returns a node's files for spec.proxy and spec.registries.
func EgressFiles(c *inventory.Cluster, e Egress) ([]File, error) {
	list, err := proxyFiles(c, e.Proxy.Login)
	if err != nil {
		return nil, fmt.Errorf("spec.proxy: %w", err)
	}
	for _, r := range c.Spec.Registries {
		own, err := registryFiles(r, e.Registries[r.Name])
		if err != nil {
			return nil, fmt.Errorf("spec.registries: %s: %w", r.Name, err)
		}
		list = append(list, own...)
	}
	return list, nil
}

func proxyFiles(c *inventory.Cluster, login string) ([]File, error) {
	p := c.Spec.Proxy
	if p.IsZero() {
		return nil, nil
	}
	text := fmt.Appendf(nil, "%s.\nNO_PROXY=%s\n", Header, strings.Join(noProxy(c), ","))
	for _, v := range [][2]string{{"HTTP_PROXY", p.HTTP}, {"HTTPS_PROXY", cmp.Or(p.HTTPS, p.HTTP)}} {
		if v[1] == "" {
			continue
		}
		u, err := proxyURL(v[1], login)
		if err != nil {
			return nil, err
		}
		text = fmt.Appendf(text, "%s=%s\n", v[0], u)
	}
	list := []File{{Path: ProxyPath, Mode: 0o600, Content: text, Secret: login != ""}}
	for _, at := range proxyDropIns {
		list = append(list, File{Path: at, Mode: 0o644, Content: []byte(Header + ".\n[Service]\nEnvironmentFile=-" + ProxyPath + "\n")})
	}
	return list, nil
}

func proxyURL(address, login string) (*url.URL, error) {
	u, err := serverurl.Parse(address, "http")
	if user, password, given := strings.Cut(login, ":"); given && err == nil {
		u.User = url.UserPassword(user, password) // escapes quotes and backslashes, which systemd would interpret
	}
	return u, err
}

// ProxyFor returns the proxy through which a node reaches a URL, with its login, or nil. It decides as containerd does.
func ProxyFor(c *inventory.Cluster, login string, to *url.URL) (*url.URL, error) {
	p := c.Spec.Proxy
	config := httpproxy.Config{HTTPProxy: p.HTTP, HTTPSProxy: cmp.Or(p.HTTPS, p.HTTP), NoProxy: strings.Join(noProxy(c), ",")}
	proxy, err := config.ProxyFunc()(to)
	if err != nil || proxy == nil {
		return nil, err
	}
	return proxyURL(proxy.String(), login)
}

// noProxy lists what a node reaches directly. Of the hosts, it has only the control plane nodes:
// a node calls no worker, and a new worker must not restart every kubelet.
func noProxy(c *inventory.Cluster) []string {
	n := c.Spec.Network
	all := slices.Concat([]string{"localhost", "127.0.0.1", "::1", c.Spec.Endpoint.Host}, n.CIDRs(), []string{".svc", "." + n.DNSDomain})
	if former := c.Former(); former != nil {
		all = append(all, former.Spec.Endpoint.Host)
	}
	for _, h := range c.ControlPlanes() {
		all = append(all, h.InternalAddress)
	}
	for _, item := range c.Spec.Proxy.NoProxy {
		all = append(all, strings.Fields(strings.ReplaceAll(item, ",", " "))...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// registryHost is the part of containerd's hosts.toml that describes one server.
type registryHost struct {
	Capabilities []string          `toml:"capabilities,omitempty"`
	CA           string            `toml:"ca,omitempty"`
	OverridePath bool              `toml:"override_path,omitempty"`
	Header       map[string]string `toml:"header,omitempty"`
}

// registryFiles puts the login into a header. containerd also sends that to the registry's token
// service, and reads the file at each pull, so no restart is needed.
func registryFiles(r inventory.Registry, access Access) (list []File, err error) {
	dir := path.Join(RegistryConfigDir, r.Name)
	var server registryHost
	if len(access.CA) > 0 {
		server.CA = path.Join(dir, registryCAName)
		list = append(list, File{Path: server.CA, Mode: 0o644, Content: append([]byte(Header+".\n"), access.CA...)})
	}
	if access.Login != "" {
		server.Header = map[string]string{"Authorization": "Basic " + base64.StdEncoding.EncodeToString([]byte(access.Login))}
	}
	text, err := hostsTOML(server, r.Mirror)
	return append(list, File{Path: path.Join(dir, "hosts.toml"), Mode: 0o600, Content: append([]byte(Header+".\n"), text...), Secret: access.Login != ""}), err
}

func hostsTOML(server registryHost, mirror string) ([]byte, error) {
	if mirror == "" {
		return toml.Marshal(server)
	}
	u, err := serverurl.Parse(mirror, "https")
	if err != nil {
		return nil, err
	}
	server.Capabilities = []string{"pull", "resolve"}
	server.OverridePath = strings.Contains(u.Path, "/v2/") // else containerd appends /v2
	return toml.Marshal(map[string]map[string]registryHost{"host": {u.String(): server}})
}
