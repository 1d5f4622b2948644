package rpms

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/provision/software/signature"
	"github.com/ha-install/ha-install/test/fake/mirror"
	"github.com/ha-install/ha-install/test/fake/rpmrepo"
)

// disk serves a mirror's files.
type disk string

func (d disk) path(url string) string {
	return filepath.Join(string(d), "files", strings.TrimPrefix(url, "https://"))
}

func (d disk) Bytes(_ context.Context, url string) ([]byte, error) { return os.ReadFile(d.path(url)) }

func (d disk) File(_ context.Context, url, _ string, _ int64) (string, error) {
	return d.path(url), nil
}

// updating answers its first request with an older file.
type updating struct {
	disk
	asked bool
}

func (u *updating) Bytes(ctx context.Context, url string) ([]byte, error) {
	if !u.asked {
		u.asked = true
		return []byte("<repomd/>"), nil
	}
	return u.disk.Bytes(ctx, url)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestARealRepository(t *testing.T) {
	dir, rocky := t.TempDir(), must(distribution.Parse("rocky9"))
	m := must(mirror.Open(dir))
	for i, packages := range []string{
		"openssl-libs 3 + openssh 9 + openssh-server 9; Requires: openssh + lib 1.9 + lib 1.10; Provides: libx.so.1()(64bit) + policy 1 + extra 1 + unused 1",
		"app 1; Requires: libx.so.1()(64bit); Requires: (policy >= 1 if lib); Requires: (unused if absent); Requires: (gone or extra) + broken 1; Requires: gone",
	} {
		built := t.TempDir()
		rpmrepo.Build(t, built, packages)
		rpmrepo.Index(t, built)
		must(0, m.Repository(rocky.Repositories("amd64")[i].URL, built))
	}
	o := distribution.Options{Fetcher: disk(dir), Keys: must(signature.Parse(must(os.ReadFile(m.Trust())))).Keys()}
	index := must(Open(t.Context(), rocky, "amd64", o))
	var got []string
	for _, p := range must(index.Needs([]string{"app"})) {
		got = append(got, p.Name+" "+p.Version)
		if content := must(disk(dir).Bytes(t.Context(), p.URL)); fmt.Sprintf("%x", sha256.Sum256(content)) != p.SHA256 || int64(len(content)) != p.Size || p.Signer == "" {
			t.Errorf("%+v does not describe its file", p)
		}
	}
	if want := []string{"app 1-1", "extra 1-1", "lib 1.10-1", "policy 1-1"}; !slices.Equal(got, want) {
		t.Errorf("app needs %q, want %q", got, want)
	}
	if all := must(index.Needs([]string{"openssl-libs"})); len(all) != 3 || all[0].Name != "openssh" || all[1].Name != "openssh-server" {
		t.Errorf("OpenSSL comes with %+v", all)
	}
	if _, err := index.Needs([]string{"broken"}); !strings.Contains(fmt.Sprint(err), "broken requires gone") {
		t.Error(err)
	}
	if _, err := Open(t.Context(), rocky, "amd64", distribution.Options{Fetcher: disk(dir), Keys: must(rocky.Keys())}); !errors.Is(err, distribution.ErrSignature) {
		t.Errorf("with other keys: %v", err)
	}
	if _, err := Open(t.Context(), rocky, "amd64", distribution.Options{Fetcher: &updating{disk: disk(dir)}, Keys: o.Keys}); err != nil {
		t.Errorf("during an update: %v", err)
	}
	repomd := disk(dir).path(rocky.Repositories("amd64")[1].URL + "/repodata/repomd.xml")
	must(0, os.WriteFile(repomd, append(must(os.ReadFile(repomd)), ' '), 0o644))
	if _, err := Open(t.Context(), rocky, "amd64", o); !errors.Is(err, distribution.ErrSignature) {
		t.Errorf("with a changed index: %v", err)
	}
}
