package upstream

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/software/bundle"
)

// imagesOf returns the images that a release's kubeadm asks for.
func (f *Fetcher) imagesOf(ctx context.Context, version, arch string) ([]string, error) {
	key := "images of " + version
	if images, _ := recall[string](f.cache, key); images != nil {
		return images, nil
	}
	kubeadm, err := f.fetchPart(ctx, arch, f.kubernetes("kubeadm", version, nodes))
	if err != nil {
		return nil, err
	}
	images, err := f.askKubeadm(ctx, kubeadm[0], arch)
	if errors.Is(err, errCannotRun) {
		images, err = f.readConstants(ctx, version)
	}
	if err != nil {
		return nil, fmt.Errorf("could not list the images of Kubernetes %s: %w", version, err)
	}
	return images, remember(f.cache, key, images)
}

// errCannotRun means another system or architecture, or a cache that is mounted noexec.
var errCannotRun = errors.New("this machine cannot run kubeadm")

func (f *Fetcher) askKubeadm(ctx context.Context, kubeadm bundle.Item, arch string) ([]string, error) {
	if runtime.GOOS != "linux" || runtime.GOARCH != arch {
		return nil, errCannotRun
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	run := func(args ...string) (string, error) {
		out, err := exec.CommandContext(ctx, f.cache.file(kubeadm), args...).Output()
		if exit, ran := errors.AsType[*exec.ExitError](err); ran {
			return "", fmt.Errorf("kubeadm %s: %w: %s", strings.Join(args, " "), err, exit.Stderr)
		} else if err != nil {
			return "", errCannotRun
		}
		return strings.TrimSpace(string(out)), nil
	}
	// A signature does not say which release a file belongs to.
	if is, err := run("version", "-o", "short"); err != nil {
		return nil, err
	} else if is != kubeadm.Version {
		return nil, fmt.Errorf("%s is kubeadm %s\nrun: name another server in %s", withoutLogin(f.mirrored(kubeadm.Origin.URL)), is, filesSetting)
	}
	list, err := run("config", "images", "list", "--kubernetes-version", kubeadm.Version)
	return strings.Fields(list), err
}

// readConstants reads the tags from kubeadm's source. That file has no sum, but it only
// chooses among signed images.
func (f *Fetcher) readConstants(ctx context.Context, version string) ([]string, error) {
	url := constantsURL(version)
	source, err := f.read(ctx, url)
	if err != nil {
		return nil, err
	}
	images := componentImages(version)
	for _, c := range []struct{ image, constant string }{{"coredns/coredns", "CoreDNSVersion"}, {"pause", "PauseVersion"}, {"etcd", "DefaultEtcdVersion"}} {
		tag := regexp.MustCompile(`(?m)^\s*` + c.constant + `\s*= "([\w.-]+)"`).FindSubmatch(source)
		if tag == nil {
			return nil, fmt.Errorf("%s has no %s\nrun: ha-install bundle create, on a Linux machine of the hosts' architecture", withoutLogin(f.mirrored(url)), c.constant)
		}
		images = append(images, kubernetesRegistry+c.image+":"+string(tag[1]))
	}
	return images, nil
}

func constantsURL(version string) string {
	return "https://raw.githubusercontent.com/kubernetes/kubernetes/" + version + "/cmd/kubeadm/app/constants/constants.go"
}

// componentImages are those whose tag is the release.
func componentImages(version string) (images []string) {
	for _, name := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy"} {
		images = append(images, kubernetesRegistry+name+":"+version)
	}
	return images
}
