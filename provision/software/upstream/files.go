package upstream

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path"

	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/download"
)

const (
	filesSetting     = "spec.software.mirror.files or " + EnvMirrorFiles
	imagesSetting    = "spec.software.mirror.images or " + EnvMirrorImages
	mirrorForSetting = "spec.software.mirrorFor or " + EnvMirrorFor
)

// asset is a file of a release.
type asset struct {
	url, sums  string   // upstream's URLs of the file and of its SHA-256 sum
	name       string   // for spec.software.skipSignatures
	signatures []string // the further URLs that signer reads
	// signer verifies the signature of the sum; nil if upstream does not sign.
	signer func(sum string, sums []byte) (string, error)
}

// asset downloads a file and returns its path. It checks the signature first, which needs
// only the sum.
func (f *Fetcher) asset(ctx context.Context, a asset) (string, bundle.Origin, error) {
	from := bundle.Origin{URL: a.url, Mirror: f.mirrorOf(a.url)}
	sums, err := f.read(ctx, a.sums)
	if err != nil {
		return "", from, err
	}
	if from.SHA256, err = download.ParseSum(sums, path.Base(a.url)); err != nil {
		return "", from, advise(fmt.Errorf("%s: %w", withoutLogin(f.mirrored(a.sums)), err), f.settingOf(a.sums))
	}
	if a.signer != nil {
		err := f.verify(&from, a.name, withoutLogin(f.mirrored(a.url)), func() (string, error) { return a.signer(from.SHA256, sums) })
		if err != nil {
			return "", from, err
		}
	}
	file, err := f.download(ctx, a.url, from.SHA256, 0)
	return file, from, err
}

// read returns a small file.
func (f *Fetcher) read(ctx context.Context, url string) ([]byte, error) {
	data, err := f.files.Bytes(ctx, f.mirrored(url))
	return data, adviseOnServer(err, f.settingOf(url))
}

// download returns the path of a file that has the sum. size is 0 if unknown.
func (f *Fetcher) download(ctx context.Context, url, sum string, size int64) (string, error) {
	file, err := f.files.File(ctx, download.File{URL: f.mirrored(url), SHA256: sum, Size: size})
	return file, adviseOnServer(err, f.settingOf(url))
}

func (f *Fetcher) mirrorOfFiles() string { return withoutLogin(f.settings.Mirror.Files) }

func withoutLogin(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return ""
	}
	u.User = nil
	return u.String()
}

// adviseOnServer leaves errors of this machine, such as a full disk, as they are.
func adviseOnServer(err error, setting string) error {
	if _, ofServer := errors.AsType[*download.Error](err); !ofServer {
		return err
	}
	return advise(err, setting)
}

func advise(err error, setting string) error {
	return fmt.Errorf("%w\nrun: the same command again to resume, or name another server in %s", err, setting)
}
