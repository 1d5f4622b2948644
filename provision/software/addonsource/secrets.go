package addonsource

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/redact"
)

// errNoSecret matches the error about a secret that this machine cannot read. A pipeline that only
// validates need not have it.
var errNoSecret = errors.New("cannot read a secret")

func fromEnvironment(field, variable string) (string, error) {
	value := os.Getenv(variable)
	if value == "" { // a pipeline gives an unknown secret as an empty one
		return "", fmt.Errorf("%w: %s names the environment variable %s, which is empty", errNoSecret, field, variable)
	}
	redact.Add(value)
	return value, nil
}

// valuesFromEnvironment returns the texts of an addon's valuesFromEnv, by their paths.
func valuesFromEnvironment(a inventory.Addon) (map[string]string, error) {
	texts := map[string]string{}
	var missing []error
	for _, path := range slices.Sorted(maps.Keys(a.ValuesFromEnv)) {
		text, err := fromEnvironment("valuesFromEnv."+path, a.ValuesFromEnv[path])
		texts[path], missing = text, append(missing, err)
	}
	return texts, errors.Join(missing...)
}

// withLogin sends a repository's login to its own server, and to no other that its index or a redirect names.
type withLogin struct {
	http.RoundTripper
	server         *url.URL
	user, password string
}

func (f *fetcher) transportFor(a inventory.Addon) (http.RoundTripper, error) {
	if a.Login == nil {
		return f.Downloads.Transport(), nil
	}
	server, err := url.Parse(cmp.Or(a.Repository, a.Source()))
	if err != nil {
		return nil, errors.New("the source is not a URL")
	}
	password, err := fromEnvironment("login.passwordFromEnv", a.Login.PasswordFromEnv)
	redact.AddLogin(a.Login.Username, password)
	return withLogin{f.Downloads.Transport(), server, a.Login.Username, password}, err
}

func (t withLogin) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme == t.server.Scheme && r.URL.Host == t.server.Host {
		r = r.Clone(r.Context())
		r.SetBasicAuth(t.user, t.password)
	}
	return t.RoundTripper.RoundTrip(r)
}
