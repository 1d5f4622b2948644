// Package registry pulls container images into the download cache and writes them as OCI archives.
// It uses the logins of docker and podman.
package registry

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"path"
	"strings"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/ha-install/ha-install/inventory/serverurl"
	"github.com/ha-install/ha-install/provision/software/download"
)

// Client reads from registries. It is safe for concurrent use.
// A registry's failure is a *download.Error.
type Client struct {
	download *download.Client
	mirror   string
	shared   *shared
}

// New returns a client. A mirror, HOST[:PORT][/PREFIX], replaces the host of every reference
// and keeps its path. Only a registry on loopback may use plain HTTP.
func New(d *download.Client, mirror string) *Client {
	return &Client{download: d, mirror: mirror, shared: &shared{}}
}

// locate returns where a repository is fetched from.
func (c *Client) locate(repo name.Repository) (name.Repository, error) {
	mirror, rest := c.mirror, repo.RepositoryStr()
	whole := strings.TrimPrefix(repo.Name(), "index.") // the library's name for docker.io
	if source := serverurl.LongestSource(c.shared.MirrorFor, whole); source != "" {
		mirror, rest = c.shared.MirrorFor[source], whole[len(source):]
	}
	host, prefix, _ := strings.Cut(cmp.Or(mirror, repo.RegistryStr()), "/")
	options := []name.Option{name.StrictValidation}
	if download.IsLoopback(host) {
		options = append(options, name.Insecure)
	}
	// Parsed as a reference, a mirror without a dot would be an account on Docker Hub.
	registry, err := name.NewRegistry(host, options...)
	if err != nil || strings.Contains(mirror, "//") || strings.ContainsAny(prefix, "@:?# ") {
		// The value may contain a password.
		return name.Repository{}, errors.New("invalid image mirror: expected HOST[:PORT][/PREFIX], without scheme or login")
	}
	return registry.Repo(strings.TrimPrefix(path.Join(prefix, rest), "/")), nil
}

// repository is a repository that the client has logged in to.
type repository struct {
	name      name.Repository
	url       string // SCHEME://HOST/v2/PATH
	transport http.RoundTripper
	download  *download.Client
}

// login chooses the scheme and gets a token if the registry wants one.
func (r *repository) login(ctx context.Context, auth authn.Authenticator, base http.RoundTripper) (err error) {
	host := r.name.RegistryStr()
	for _, scheme := range []string{"https", "http"} {
		r.url = scheme + "://" + host + "/v2/" + r.name.RepositoryStr()
		r.transport, err = transport.NewWithContext(ctx, r.name.Registry, auth,
			oneScheme{host, scheme, base}, []string{r.name.Scope(transport.PullScope)})
		if !errors.As(err, new(tls.RecordHeaderError)) || !download.IsLoopback(host) {
			break
		}
	}
	var failed *download.Error
	var rejected *transport.Error
	switch {
	case err == nil || ctx.Err() != nil:
		return ctx.Err()
	case errors.As(err, &failed):
		return failed
	case errors.As(err, &rejected):
		code := rejected.StatusCode
		if code == http.StatusNotFound { // without a status, so that nobody takes it for a missing image
			return &download.Error{URL: r.url, Err: errors.New("the server is not an image registry: it answered 404 to the login")}
		}
		return r.adviseLogin(&download.Error{URL: r.url, Status: code, Err: fmt.Errorf("%s answered %d %s", host, code, http.StatusText(code))})
	}
	// Further lines quote the token server's reply.
	first, _, _ := strings.Cut(err.Error(), "\n")
	return &download.Error{URL: r.url, Err: fmt.Errorf("log in: %s", strings.TrimSuffix(first, ":"))}
}

func (r *repository) adviseLogin(err error) error {
	e, ok := errors.AsType[*download.Error](err)
	if ok && (e.Status == http.StatusUnauthorized || e.Status == http.StatusForbidden) {
		return fmt.Errorf("%w; if the image is private, use `docker login %s` or `podman login`", err, r.name.RegistryStr())
	}
	if e != nil && e.Status == http.StatusTooManyRequests {
		return fmt.Errorf("%w; a login may raise the limit: `docker login %s`", err, r.name.RegistryStr())
	}
	return err
}

func (r *repository) get(ctx context.Context, url, accept string) (download.Reply, error) {
	reply, err := r.download.Get(ctx, download.Request{URL: url, Header: http.Header{"Accept": {accept}}, Transport: r.transport})
	return reply, r.adviseLogin(err)
}

// oneScheme keeps the library from racing HTTP against HTTPS, as it does for private addresses.
type oneScheme struct {
	host, scheme string
	next         http.RoundTripper
}

func (o oneScheme) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.URL.Host == o.host && req.URL.Scheme != o.scheme {
		return nil, fmt.Errorf("%s must use %s for every request", o.host, o.scheme)
	}
	return o.next.RoundTrip(req)
}
