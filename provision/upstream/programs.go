package upstream

import (
	"context"
	"fmt"
	"path"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/bundle"
	"github.com/ha-install/ha-install/provision/download"
	"github.com/ha-install/ha-install/provision/signature"
)

const kubernetesReleases = "https://dl.k8s.io/release/"

func githubRelease(repository, version string) string {
	return "https://github.com/" + repository + "/releases/download/" + version + "/"
}

func (f *Fetcher) kubernetes(name, version string, roles []inventory.Role) part {
	return part{name: name + " " + version, fetch: func(ctx context.Context, arch string) ([]bundle.Item, error) {
		url := kubernetesReleases + version + "/bin/linux/" + arch + "/" + name
		file, from, err := f.asset(ctx, asset{name: name, url: url, sums: url + ".sha256", signer: func(sum string, _ []byte) (string, error) {
			sig, err := f.read(ctx, url+".sig")
			if err != nil {
				return "", err
			}
			cert, err := f.read(ctx, url+".cert")
			if err != nil {
				return "", err
			}
			return signature.KubernetesFiles.Subject, f.trust.Blob(sum, sig, cert, signature.KubernetesFiles)
		}})
		if download.IsNotFound(err) {
			err = fmt.Errorf("%w\nrun: ha-install versions, which lists the releases", err)
		}
		if err != nil {
			return nil, err
		}
		return f.cache.storeFile(program(name, version, roles, from), file)
	}}
}

func (f *Fetcher) containerd(version string) part {
	return part{name: "containerd " + version, fetch: func(ctx context.Context, arch string) ([]bundle.Item, error) {
		dir := githubRelease("containerd/containerd", version)
		url := dir + "containerd-static-" + version[1:] + "-linux-" + arch + ".tar.gz" // the other archive needs a recent glibc
		file, from, err := f.asset(ctx, asset{name: "containerd", url: url, sums: url + ".sha256sum", signer: func(sum string, _ []byte) (string, error) {
			attestation, err := f.read(ctx, dir+"containerd-"+version[1:]+"-attestation.intoto.jsonl")
			if err != nil {
				return "", err
			}
			workflow := signature.Containerd(version)
			return workflow.Subject, f.trust.Attestation(sum, attestation, workflow)
		}})
		if err != nil {
			return nil, err
		}
		return f.cache.unpack(file, selection{names: []string{"containerd", "containerd-shim-runc-v2", "ctr"}},
			func(name string) bundle.Item { return program(name, version, nodes, from) })
	}}
}

func (f *Fetcher) runc(version string) part {
	return part{name: "runc " + version, fetch: func(ctx context.Context, arch string) ([]bundle.Item, error) {
		dir := githubRelease("opencontainers/runc", version)
		url := dir + "runc." + arch
		file, from, err := f.asset(ctx, asset{name: "runc", url: url, sums: dir + "runc.sha256sum", signer: func(sum string, sums []byte) (string, error) {
			text, signer, err := f.trust.ClearSigned(sums)
			if err != nil {
				return "", err
			}
			if signed, err := download.ParseSum(text, path.Base(url)); err != nil || signed != sum {
				return "", fmt.Errorf("the sum %s is outside the signed text", sum)
			}
			return signer, nil
		}})
		if err != nil {
			return nil, err
		}
		return f.cache.storeFile(program("runc", version, nodes, from), file)
	}}
}

func (f *Fetcher) cniPlugins(version string) part {
	return part{name: "CNI plugins " + version, fetch: func(ctx context.Context, arch string) ([]bundle.Item, error) {
		url := githubRelease("containernetworking/plugins", version) + "cni-plugins-linux-" + arch + "-" + version + ".tgz"
		file, from, err := f.asset(ctx, asset{url: url, sums: url + ".sha256"})
		if err != nil {
			return nil, err
		}
		return f.cache.unpack(file, selection{names: []string{"bridge", "host-local", "loopback", "portmap"}, otherPrograms: true},
			func(name string) bundle.Item { return plugin(name, version, from) })
	}}
}

func (f *Fetcher) etcdTools(version string) part {
	return part{name: "etcdctl " + version, fetch: func(ctx context.Context, arch string) ([]bundle.Item, error) {
		dir := githubRelease("etcd-io/etcd", version)
		file, from, err := f.asset(ctx, asset{url: dir + "etcd-" + version + "-linux-" + arch + ".tar.gz", sums: dir + "SHA256SUMS"})
		if err != nil {
			return nil, err
		}
		return f.cache.unpack(file, selection{names: []string{"etcdctl", "etcdutl"}},
			func(name string) bundle.Item { return program(name, version, masters, from) })
	}}
}
