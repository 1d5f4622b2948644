package hostpkg

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

func (r *root) expect(err error, refusal, state string) {
	r.t.Helper()
	if (err == nil) != (refusal == "") || !strings.Contains(fmt.Sprint(err), refusal) {
		r.t.Errorf("error %v, want %q", err, refusal)
	}
	if got := r.state(); got != state {
		r.t.Errorf("the host has %q, want %q", got, state)
	}
}

func TestInstallFiles(t *testing.T) {
	const app, tool = "app 1; Depends: lib (>= 2)", "lib 1 + tool 1; Depends: lib (= 1)"
	for _, row := range []struct{ name, has, wanted, spare, state, refusal string }{
		{"a fitting library is kept", "lib 2", app, "lib 3", "app=1 lib=2", ""},
		{"an old library is updated", "lib 1 + other 1", app, "other 2 + lib 2", "app=1 lib=2 other=1", ""},
		{"an old library has no update", "lib 1", app, "", "lib=1", "app 1 depends on lib (>= 2), but the host has lib 1"},
		{"a library is absent", "other 1", "more 1 + " + app, "", "other=1", "neither the host nor the bundle"},
		{"nothing is downgraded", "lib 3", "app 1; Depends: lib (= 2)", "lib 2", "lib=3", "run: sudo apt-get install app"},
		{"an update would break a package", tool, app, "lib 2", "lib=1 tool=1", "the host's tool 1 depends on lib (= 1)"},
		{"that package is updated too", tool, app, "lib 2 + tool 2; Depends: lib (= 2)", "app=1 lib=2 tool=2", ""},
		{"a provider is enough", "other 1; Provides: lib (= 2)", app, "", "app=1 other=1", ""},
		{"a conflict is refused", "other 1; Conflicts: app", "app 1", "", "other=1", "app 1 conflicts with other 1"},
		{"Breaks sets the order", "tool 1", "app 1; Breaks: tool (<< 2)", "tool 2; Depends: app", "app=1 tool=2", ""},
		{"Pre-Depends sets the order", "", "addon 1; Depends: app + app 1; Pre-Depends: lib + lib 1", "", "addon=1 app=1 lib=1", ""},
		{"unrelated damage is ignored", "other 1; Depends: gone", "app 1", "", "app=1 other=1", ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			r := newRoot(t)
			r.preinstall(row.has)
			r.expect((apt{}).InstallFiles(t.Context(), r, r.build(row.wanted), r.build(row.spare)), row.refusal, row.state)
		})
	}
}

func TestSpareFilesAreUploadedOnlyIfNeeded(t *testing.T) {
	r := newRoot(t)
	must(t, (apt{}).InstallFiles(t.Context(), r, r.build("app 1"), r.build("lib 1")))
	if len(r.uploaded) != 1 {
		t.Errorf("uploaded %q", r.uploaded)
	}
}

func TestInstallFromRepositories(t *testing.T) {
	dead := httptest.NewServer(http.NotFoundHandler())
	defer dead.Close()
	for _, row := range []struct{ name, offered, state, refusal string }{
		{"dependencies but no recommendations", "app 1; Depends: lib; Recommends: more + lib 1 + more 1", "app=1 lib=1 other=1", ""},
		{"nothing is removed", "app 1; Conflicts: other", "other=1", "remove is disabled"},
		{"a missing dependency is named", "app 1; Depends: lib", "other=1", "Depends: lib"},
	} {
		t.Run(row.name, func(t *testing.T) {
			r := newRoot(t)
			r.preinstall("other 1")
			r.build(row.offered)
			r.write("etc/apt/sources.list", source(r.serve())+source(dead.URL))
			r.expect((apt{}).InstallFromRepositories(t.Context(), r, []string{"app"}), row.refusal, row.state)
		})
	}
}

// installer returns a call that installs app and updates lib, from "files" or with "apt".
func (r *root) installer(way string) func() error {
	r.preinstall("lib 1")
	files := r.build("app 1; Depends: lib (>= 2) + lib 2")
	if way == "files" {
		return func() error { return (apt{}).InstallFiles(r.t.Context(), r, files[:1], files[1:]) }
	}
	r.serve()
	return func() error { return (apt{}).InstallFromRepositories(r.t.Context(), r, []string{"app"}) }
}

func TestAKilledDpkgIsFinished(t *testing.T) {
	for _, way := range []string{"files", "apt"} {
		for _, script := range []string{"app.preinst", "app.postinst", "lib.preinst", "lib.postinst"} {
			t.Run(way+" "+script, func(t *testing.T) {
				r := newRoot(t)
				install := r.installer(way)
				r.write("kill-"+script, "")
				if install() == nil {
					t.Fatal("dpkg was not killed")
				}
				if missing, err := (apt{}).Missing(t.Context(), r, []string{"app"}); err != nil || !slices.Equal(missing, []string{"app"}) {
					t.Errorf("missing %q, %v", missing, err)
				}
				r.expect(install(), "", "app=1 lib=2")
			})
		}
	}
}

func TestLocksAreAwaited(t *testing.T) {
	for _, row := range []struct{ way, lock string }{
		{"files", "lib/dpkg/lock-frontend"}, {"apt", "lib/dpkg/lock-frontend"}, {"apt", "lib/apt/lists/lock"}, {"apt", "cache/apt/archives/lock"},
	} {
		t.Run(row.way+" "+row.lock, func(t *testing.T) {
			r := newRoot(t)
			install := r.installer(row.way)
			lock, err := os.Create(r.path("var/" + row.lock))
			must(t, err)
			must(t, syscall.FcntlFlock(lock.Fd(), syscall.F_SETLK, &syscall.Flock_t{Type: syscall.F_WRLCK}))
			r.failed = func() { lock.Close() }
			r.expect(install(), "", "app=1 lib=2")
			if lock.Close() == nil {
				t.Error("no command met the lock")
			}
		})
	}
}

func TestHasRepositories(t *testing.T) {
	const cdrom = "deb cdrom:[Debian]/ bookworm main\n"
	dead := httptest.NewServer(http.NotFoundHandler())
	defer dead.Close()
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer silent.Close()
	r := newRoot(t)
	r.build("app 1")
	live := r.serve()
	r.write("etc/apt/apt.conf.d/hook", fmt.Sprintf("APT::Update::Pre-Invoke { \"touch %s\"; };\n", r.path("tmp/hook")))
	for _, row := range []struct {
		name, sources, proxy string
		want                 bool
	}{
		{"no sources", "", "DIRECT", false},
		{"a cdrom", cdrom, "DIRECT", false},
		{"a source without lists", source(live), "DIRECT", true},
		{"one of several", cdrom + source(dead.URL) + source(live), "DIRECT", true},
		{"an untrusted source", "deb " + live + " ./\n", "DIRECT", false},
		{"a server without a repository", source(dead.URL), "DIRECT", false},
		{"a server that never answers", source(silent.URL), "DIRECT", false},
		{"only through the proxy", source(dead.URL), live, true},
	} {
		r.write("etc/apt/sources.list", row.sources)
		r.write("etc/apt/apt.conf.d/proxy", fmt.Sprintf("Acquire::http::Proxy %q;\n", row.proxy))
		if got, err := (apt{}).HasRepositories(t.Context(), r); err != nil || got != row.want {
			t.Errorf("%s: %t, %v", row.name, got, err)
		}
	}
	for _, pattern := range []string{"tmp/*", "var/lib/apt/lists/*", "var/cache/apt/*.bin"} {
		if left, _ := filepath.Glob(r.path(pattern)); len(left) > 0 {
			t.Errorf("left %q", left)
		}
	}
}
