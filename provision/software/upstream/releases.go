package upstream

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/download"
	"github.com/ha-install/ha-install/provision/software/release"
)

// Choice is a Kubernetes version as users name it: "v1.37.3", "v1.37" or "stable".
type Choice string

// Stable is the newest release of Kubernetes.
const Stable Choice = "stable"

var minorOnly = regexp.MustCompile(`^v1\.[1-9][0-9]{0,2}$`)

// ParseChoice accepts any letter case, a missing v, "1.37.x" and kubeadm's "stable-1.37".
func ParseChoice(text string) (Choice, error) {
	plain := strings.ToLower(strings.TrimSpace(text))
	if Choice(plain) == Stable {
		return Stable, nil
	}
	c := Choice(tagged(strings.TrimSuffix(strings.TrimPrefix(plain, "stable-"), ".x")))
	if !c.Exact() && !minorOnly.MatchString(string(c)) {
		return "", fmt.Errorf("%q is not the version of a release, like v1.37.3, 1.37 or stable", text)
	}
	return c, nil
}

// Exact reports whether c names one release, so that no server needs to be asked.
func (c Choice) Exact() bool {
	_, err := release.Parse(string(c))
	return err == nil
}

// Resolve returns the release that c means today, and says which.
func (f *Fetcher) Resolve(ctx context.Context, c Choice) (string, error) {
	if c.Exact() {
		return string(c), nil
	}
	v, err := f.newest(ctx, c)
	if err != nil {
		return "", err
	}
	f.progress.say(fmt.Sprintf("Kubernetes %s is %s", strings.TrimPrefix(string(c), "v"), v))
	return v.String(), nil
}

func (f *Fetcher) newest(ctx context.Context, c Choice) (release.Version, error) {
	url := kubernetesReleases + "stable.txt"
	if c != Stable {
		url = kubernetesReleases + "stable-" + string(c[1:]) + ".txt"
	}
	marker, err := f.read(ctx, url)
	if err != nil {
		return release.Version{}, fmt.Errorf("could not find the newest release of Kubernetes %s: %w", c, err)
	}
	v, err := release.Parse(strings.TrimSpace(string(marker)))
	if err != nil || c != Stable && !strings.HasPrefix(v.String(), string(c)+".") {
		return v, advise(fmt.Errorf("%s names no release of Kubernetes %s: %.40q", withoutLogin(f.mirrored(url)), c, marker), filesSetting)
	}
	return v, nil
}

// Release is one minor version of Kubernetes.
type Release struct {
	Minor     string `json:"minor"`            // "1.37"
	Newest    string `json:"newest,omitempty"` // upstream's newest patch; "" if the server has none
	Tested    string `json:"tested,omitempty"` // the patch that this program was tested with
	Supported bool   `json:"supported"`
}

// Releases lists the minors from the newest down to the oldest tested one.
func (f *Fetcher) Releases(ctx context.Context) ([]Release, error) {
	stable, err := f.newest(ctx, Stable)
	if err != nil {
		return nil, err
	}
	tested, oldest, newest := map[int]string{}, stable.Minor, stable.Minor
	for _, text := range inventory.TestedVersions {
		v, _ := release.Parse(text) // our own list
		tested[v.Minor], oldest, newest = text, min(oldest, v.Minor), max(newest, v.Minor)
	}
	const most = 20 // whatever a server claims
	list := make([]Release, min(newest-oldest+1, most))
	all, ctx := errgroup.WithContext(ctx)
	for i := range list {
		minor := fmt.Sprint("1.", newest-i)
		list[i] = Release{Minor: minor, Tested: tested[newest-i], Supported: inventory.CheckVersion("v"+minor+".0") == nil}
		all.Go(func() error {
			v, err := f.newest(ctx, Choice("v"+minor))
			if err == nil {
				list[i].Newest = v.String()
			} else if !download.IsNotFound(err) {
				return err
			}
			return nil
		})
	}
	return list, all.Wait()
}
