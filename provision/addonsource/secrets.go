package addonsource

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/internal/helm"
)

// errNoSecret matches the error about a secret that this machine cannot read. A pipeline that only
// validates need not have it.
var errNoSecret = errors.New("cannot read a secret")

// decrypted returns a file's content through the user's sops, if that has encrypted it.
func decrypted(path string, data []byte) (plain []byte, wasEncrypted bool, _ error) {
	if usertext.RefuseSOPS(path, data) == nil {
		return data, false, nil
	}
	var stdout, stderr bytes.Buffer
	sops := exec.Command("sops", "--decrypt", "--", path) // it gets the terminal's signals, as this program does
	sops.Stdout, sops.Stderr = &stdout, &stderr
	err := sops.Run()
	switch {
	case errors.Is(err, exec.ErrNotFound):
		return nil, true, fmt.Errorf("%w: %s is %w, and the program sops is not in PATH", errNoSecret, path, usertext.ErrSOPS)
	case err != nil:
		first, _, _ := strings.Cut(strings.TrimSpace(stderr.String()), "\n")
		return nil, true, fmt.Errorf("%w: sops --decrypt %s: %s", errNoSecret, path, cmp.Or(first, err.Error()))
	}
	return stdout.Bytes(), true, nil
}

func fromEnvironment(field, variable string) (string, error) {
	value := os.Getenv(variable)
	if value == "" { // a pipeline gives an unknown secret as an empty one
		return "", fmt.Errorf("%w: %s names the environment variable %s, which is empty", errNoSecret, field, variable)
	}
	return value, nil
}

// valuesFromEnvironment returns the values of an addon's valuesFromEnv, or nil.
func valuesFromEnvironment(a inventory.Addon) (values map[string]any, _ error) {
	var missing []error
	for _, path := range slices.Sorted(maps.Keys(a.ValuesFromEnv)) {
		text, err := fromEnvironment("valuesFromEnv."+path, a.ValuesFromEnv[path])
		keys := strings.Split(path, ".")
		layer := map[string]any{keys[len(keys)-1]: text}
		for _, key := range slices.Backward(keys[:len(keys)-1]) {
			layer = map[string]any{key: layer}
		}
		values, missing = helm.Merge(values, layer), append(missing, err)
	}
	return values, errors.Join(missing...)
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
	return withLogin{f.Downloads.Transport(), server, a.Login.Username, password}, err
}

func (t withLogin) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme == t.server.Scheme && r.URL.Host == t.server.Host {
		r = r.Clone(r.Context())
		r.SetBasicAuth(t.user, t.password)
	}
	return t.RoundTripper.RoundTrip(r)
}
