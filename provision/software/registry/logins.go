package registry

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/provision/software/download"
)

// Options are a client's optional settings.
type Options struct {
	// MirrorFor replaces the longest matching HOST[/PATH] of a reference. It goes before New's mirror.
	MirrorFor map[string]string
	Warn      func(string) // is told once for each registry whose login is not used
}

type shared struct {
	Options
	anonymous sync.Map // repositories that reject the login, but not everybody
	warned    sync.Map // by registry
}

// With returns a client with these options.
func (c *Client) With(o Options) *Client {
	return &Client{download: c.download, mirror: c.mirror, shared: &shared{Options: o}}
}

// read calls do with the operator's login. Registries reject an expired one even for public
// images, so read tries again anonymously if the login is rejected or unreadable.
func read[T any](ctx context.Context, c *Client, repo name.Repository, do func(*repository) (T, error)) (result T, err error) {
	if repo, err = c.locate(repo); err != nil {
		return result, err
	}
	as := func(auth authn.Authenticator) (none T, err error) {
		r := &repository{name: repo, download: c.download}
		if err := r.login(ctx, auth, c.download.Transport()); err != nil {
			return none, err
		}
		return do(r)
	}
	if _, known := c.shared.anonymous.Load(repo.Name()); known {
		return as(authn.Anonymous)
	}
	auth, unreadable := authn.Resolve(ctx, authn.DefaultKeychain, repo)
	if unreadable != nil {
		first, _, _ := strings.Cut(unreadable.Error(), "\n")
		c.warn(repo, "cannot be read: "+first)
		if result, err = as(authn.Anonymous); denied(err) {
			err = fmt.Errorf("%w; the stored login cannot be read: %s; DOCKER_CONFIG selects another configuration", err, first)
		}
		return result, err
	}
	if stored, err := authn.Authorization(ctx, auth); err == nil { // a registry may quote it
		redact.AddLogin(stored.Username, stored.Password)
		redact.Add(stored.IdentityToken, stored.RegistryToken)
	}
	if result, err = as(auth); auth == authn.Anonymous || !denied(err) {
		return result, err
	}
	public, publicErr := as(authn.Anonymous)
	if denied(publicErr) {
		return result, err
	}
	if publicErr == nil {
		c.shared.anonymous.Store(repo.Name(), true)
	}
	c.warn(repo, "was rejected")
	return public, publicErr
}

func (c *Client) warn(repo name.Repository, problem string) {
	if _, again := c.shared.warned.LoadOrStore(repo.RegistryStr(), true); !again && c.shared.Warn != nil {
		c.shared.Warn(fmt.Sprintf("warning: going on anonymously, because the docker or podman login for %s %s", repo.RegistryStr(), problem))
	}
}

func denied(err error) bool {
	status := 0
	if token, ok := errors.AsType[*transport.Error](err); ok { // a token that is renewed during a request
		status = token.StatusCode
	} else if failed, ok := errors.AsType[*download.Error](err); ok {
		status = failed.Status
	}
	return status == http.StatusUnauthorized || status == http.StatusForbidden
}
