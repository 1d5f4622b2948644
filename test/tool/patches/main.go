// Command patches prints a task for each pin of this repository that has a newer release, and for each
// image whose digest is not pinned. It runs in the repository's root, and needs the internet.
// Dependabot watches go.mod and the workflows, and `make patches` adds Kubernetes and Go.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/ha-install/ha-install/provision/software/upstream"
)

func main() {
	pins, err := allPins(os.DirFS("."))
	if err == nil {
		err = report(context.Background(), os.Stdout, pins, internet{})
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "patches:", err)
		os.Exit(1)
	}
}

// makers answers for the registries and the module proxy.
type makers interface {
	releases(ctx context.Context, p pin) ([]string, error)
	digest(ctx context.Context, image string) (string, error)
}

// report goes on after a pin that it cannot check, and fails at the end.
func report(ctx context.Context, out io.Writer, pins []pin, m makers) error {
	var errs []error
	for _, p := range pins {
		task, err := taskFor(ctx, p, m)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", p.name, err))
		}
		if task != "" {
			_, err := fmt.Fprintln(out, "- [ ]", task)
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func taskFor(ctx context.Context, p pin, m makers) (string, error) {
	releases, err := m.releases(ctx, p)
	if err != nil {
		return "", err
	}
	newest, err := p.newestOf(releases)
	switch {
	case err != nil:
		return "", err
	case !p.image && newest != p.version:
		return fmt.Sprintf("%s %s; ours is %s", p.name, newest, p.version), nil
	case !p.image, newest == p.version && upstream.HasPin(p.name+":"+p.version):
		return "", nil
	}
	digest, err := m.digest(ctx, p.name+":"+newest)
	if err != nil {
		return "", err
	}
	if newest == p.version {
		return fmt.Sprintf("%s:%s is not pinned; its digest is %s", p.name, newest, digest), nil
	}
	return fmt.Sprintf("%s:%s, with the digest %s; ours is %s", p.name, newest, digest, p.version), nil
}

// newestOf considers only releases that are written like the pin. That leaves out candidates, and tags for one platform.
func (p pin) newestOf(releases []string) (string, error) {
	ours, err := version.ParseSemantic(p.version)
	if err != nil {
		return "", err
	}
	newest, best, alike := p.version, ours, 0
	for _, text := range releases {
		v, err := version.ParseSemantic(text)
		if err != nil || shapeOf(text) != shapeOf(p.version) {
			continue
		}
		alike++
		if v.GreaterThan(best) && (!p.withinMinor || v.Major() == ours.Major() && v.Minor() == ours.Minor()) {
			newest, best = text, v
		}
	}
	if alike == 0 {
		return "", fmt.Errorf("its makers list no release like %s", p.version)
	}
	return newest, nil
}

// shapeOf is "v..-flannel" for "v1.10.0-flannel1".
func shapeOf(release string) string {
	return strings.Join(strings.FieldsFunc(release, func(r rune) bool { return '0' <= r && r <= '9' }), "")
}

type internet struct{}

func (internet) releases(ctx context.Context, p pin) ([]string, error) {
	if p.image {
		repository, err := name.NewRepository(p.name)
		if err != nil {
			return nil, err
		}
		return remote.List(repository, remote.WithContext(ctx))
	}
	cmd := exec.CommandContext(ctx, "go", "list", "-m", "-versions", "-f", "{{range .Versions}}{{.}} {{end}}", p.name+"@"+p.version)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	return strings.Fields(string(out)), err
}

func (internet) digest(ctx context.Context, image string) (string, error) {
	tag, err := name.NewTag(image)
	if err != nil {
		return "", err
	}
	manifest, err := remote.Get(tag, remote.WithContext(ctx))
	if err != nil {
		return "", err
	}
	return manifest.Digest.String(), nil
}
