package upstream

import (
	"context"
	"fmt"
	"path"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/download"
	"github.com/ha-install/ha-install/provision/software/signature"
)

const kubernetesReleases = "https://dl.k8s.io/release/"

func githubRelease(repository, version string) string {
	return "https://github.com/" + repository + "/releases/download/" + version + "/"
}

// released is a part that comes out of one file of a release.
func (f *Fetcher) released(name string, locate func(ctx context.Context, arch string) asset, store func(file string, from bundle.Origin) ([]bundle.Item, error)) part {
	return part{name: name, sources: func(ctx context.Context, arch string) ([]string, error) {
		a := locate(ctx, arch)
		return append([]string{a.url, a.sums}, a.signatures...), nil
	}, fetch: func(ctx context.Context, arch string) ([]bundle.Item, error) {
		a := locate(ctx, arch)
		file, from, err := f.asset(ctx, a)
		if download.IsNotFound(err) && strings.HasPrefix(a.url, kubernetesReleases) {
			err = fmt.Errorf("%w\nrun: ha-install versions, which lists the releases", err)
		}
		if err != nil {
			return nil, err
		}
		return store(file, from)
	}}
}

func (f *Fetcher) kubernetes(name, version string, roles []inventory.Role) part {
	return f.released(name+" "+version, func(ctx context.Context, arch string) asset {
		url := kubernetesReleases + version + "/bin/linux/" + arch + "/" + name
		return asset{name: name, url: url, sums: url + ".sha256", signatures: []string{url + ".sig", url + ".cert"}, signer: func(sum string, _ []byte) (string, error) {
			sig, err := f.read(ctx, url+".sig")
			if err != nil {
				return "", err
			}
			cert, err := f.read(ctx, url+".cert")
			if err != nil {
				return "", err
			}
			return f.vouch(func(t *signature.Trust) (string, error) {
				return signature.KubernetesFiles.Subject, t.Blob(sum, sig, cert, signature.KubernetesFiles)
			})
		}}
	}, func(file string, from bundle.Origin) ([]bundle.Item, error) {
		return f.cache.storeFile(program(name, version, roles, from), file)
	})
}

func (f *Fetcher) containerd(version string) part {
	return f.released("containerd "+version, func(ctx context.Context, arch string) asset {
		dir := githubRelease("containerd/containerd", version)
		url := dir + "containerd-static-" + version[1:] + "-linux-" + arch + ".tar.gz" // the other archive needs a recent glibc
		attested := dir + "containerd-" + version[1:] + "-attestation.intoto.jsonl"
		return asset{name: "containerd", url: url, sums: url + ".sha256sum", signatures: []string{attested}, signer: func(sum string, _ []byte) (string, error) {
			attestation, err := f.read(ctx, attested)
			if err != nil {
				return "", err
			}
			workflow := signature.Containerd(version)
			return f.vouch(func(t *signature.Trust) (string, error) {
				return workflow.Subject, t.Attestation(sum, attestation, workflow)
			})
		}}
	}, func(file string, from bundle.Origin) ([]bundle.Item, error) {
		return f.cache.unpack(file, selection{names: []string{"containerd", "containerd-shim-runc-v2", "ctr"}},
			func(name string) bundle.Item { return program(name, version, nodes, from) })
	})
}

func (f *Fetcher) runc(version string) part {
	return f.released("runc "+version, func(_ context.Context, arch string) asset {
		dir := githubRelease("opencontainers/runc", version)
		url := dir + "runc." + arch
		return asset{name: "runc", url: url, sums: dir + "runc.sha256sum", signer: func(sum string, sums []byte) (string, error) {
			return f.vouch(func(t *signature.Trust) (string, error) {
				text, signer, err := t.ClearSigned(sums)
				if err != nil {
					return "", err
				}
				if signed, err := download.ParseSum(text, path.Base(url)); err != nil || signed != sum {
					return "", fmt.Errorf("the sum %s is outside the signed text", sum)
				}
				return signer, nil
			})
		}}
	}, func(file string, from bundle.Origin) ([]bundle.Item, error) {
		return f.cache.storeFile(program("runc", version, nodes, from), file)
	})
}

func (f *Fetcher) cniPlugins(version string) part {
	return f.released("CNI plugins "+version, func(_ context.Context, arch string) asset {
		url := githubRelease("containernetworking/plugins", version) + "cni-plugins-linux-" + arch + "-" + version + ".tgz"
		return asset{url: url, sums: url + ".sha256"}
	}, func(file string, from bundle.Origin) ([]bundle.Item, error) {
		return f.cache.unpack(file, selection{names: []string{"bridge", "host-local", "loopback", "portmap"}, otherPrograms: true},
			func(name string) bundle.Item { return plugin(name, version, from) })
	})
}

func (f *Fetcher) etcdTools(version string) part {
	return f.released("etcdctl "+version, func(_ context.Context, arch string) asset {
		dir := githubRelease("etcd-io/etcd", version)
		return asset{url: dir + "etcd-" + version + "-linux-" + arch + ".tar.gz", sums: dir + "SHA256SUMS"}
	}, func(file string, from bundle.Origin) ([]bundle.Item, error) {
		return f.cache.unpack(file, selection{names: []string{"etcdctl", "etcdutl"}},
			func(name string) bundle.Item { return program(name, version, masters, from) })
	})
}
