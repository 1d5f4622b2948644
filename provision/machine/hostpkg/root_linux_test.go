package hostpkg

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/remote/host"
)

// root is a host that runs the real apt and dpkg in a private directory.
type root struct {
	host.Host
	t        *testing.T
	dir      string
	index    string // of the packages built so far
	uploaded []string
	failed   func() // called after a command has failed
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newRoot(t *testing.T) *root {
	r := &root{t: t, dir: t.TempDir(), failed: func() {}}
	for dir := range strings.FieldsSeq("etc/apt/apt.conf.d etc/apt/preferences.d var/lib/dpkg/updates var/lib/apt/lists var/cache/apt/archives var/log/apt repo tmp") {
		must(t, os.MkdirAll(r.path(dir), 0o755))
	}
	r.write("var/lib/dpkg/status", "")
	r.write("bin/dpkg", fmt.Sprintf("#!/bin/sh\nexec /usr/bin/dpkg --root=%q --log=/dev/null --force-not-root,script-chrootless,unsafe-io \"$@\"\n", r.dir))
	r.write("apt.conf", fmt.Sprintf("Dir %q; Dir::Bin::dpkg %q; APT::Sandbox::User \"root\"; Acquire::Retries \"0\";\n", r.dir, r.path("bin/dpkg")))
	return r
}

func (r *root) path(name string) string { return filepath.Join(r.dir, name) }

func (r *root) write(name, text string) {
	must(r.t, os.MkdirAll(filepath.Dir(r.path(name)), 0o755))
	must(r.t, os.WriteFile(r.path(name), []byte(text), 0o755))
}

func (r *root) Name() string { return "lb-1" }

func (r *root) Query(ctx context.Context, argv ...string) ([]byte, error) {
	return r.Run(ctx, host.Command{Argv: argv})
}

func (r *root) Run(ctx context.Context, c host.Command) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "env", c.Argv...) // env searches the private PATH
	cmd.Env = []string{
		"PATH=" + r.path("bin") + ":/usr/sbin:/usr/bin:/sbin:/bin", "TMPDIR=" + r.path("tmp"),
		"APT_CONFIG=" + r.path("apt.conf"), "DPKG_ADMINDIR=" + r.path("var/lib/dpkg"),
	}
	for name, value := range c.Env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		r.failed()
		err = &host.RunError{Host: r.Name(), Argv: c.Argv, Code: exit.ExitCode(), Stderr: string(exit.Stderr)}
	}
	return out, err
}

// Upload only takes note: build has put the file in place.
func (r *root) Upload(_ context.Context, f host.File) (bool, error) {
	r.uploaded = append(r.uploaded, f.Path)
	return true, nil
}

func (r *root) output(argv ...string) string {
	r.t.Helper()
	out, err := r.Query(r.t.Context(), argv...)
	must(r.t, err)
	return strings.TrimSpace(string(out))
}

// state lists the packages as "app=1 lib=2", with any status but "installed".
func (r *root) state() string {
	return strings.ReplaceAll(r.output("dpkg-query", "-W", "-f", "${Package}=${Version}:${db:Status-Status} "), ":installed", "")
}

// build makes the packages "NAME VERSION; Field: value + NAME VERSION". Their scripts kill
// their dpkg once if the root has a file such as kill-NAME.postinst.
func (r *root) build(packages string) (files []host.File) {
	for spec := range strings.FieldsFuncSeq(packages, func(c rune) bool { return c == '+' }) {
		name, rest, _ := strings.Cut(strings.TrimSpace(spec), " ")
		control := fmt.Sprintf("Package: %s\nArchitecture: all\nMaintainer: test\nDescription: test\nVersion: %s\n", name, strings.ReplaceAll(rest, "; ", "\n"))
		r.write("src/DEBIAN/control", control)
		for _, script := range []string{"preinst", "postinst"} {
			r.write("src/DEBIAN/"+script, fmt.Sprintf("#!/bin/sh\nif rm %q 2>/dev/null; then kill -9 $PPID; fi\n", r.path("kill-"+name+"."+script)))
		}
		file := r.path(fmt.Sprintf("repo/%s_%d.deb", name, len(r.index)))
		r.output("dpkg-deb", "--nocheck", "-Znone", "--build", r.path("src"), file)
		data, err := os.ReadFile(file)
		must(r.t, err)
		r.index += fmt.Sprintf("%sFilename: %s\nSize: %d\nSHA256: %x\n\n", control, filepath.Base(file), len(data), sha256.Sum256(data))
		files = append(files, host.File{Path: file})
	}
	return files
}

func (r *root) preinstall(packages string) {
	for _, f := range r.build(packages) {
		r.output("dpkg", "--force-depends", "--install", f.Path)
	}
}

// serve publishes the packages built so far and makes them apt's source.
func (r *root) serve() (url string) {
	r.write("repo/Packages", r.index)
	r.write("repo/Release", fmt.Sprintf("Date: Thu, 01 Jan 1970 00:00:01 UTC\nSHA256:\n %x %d Packages\n", sha256.Sum256([]byte(r.index)), len(r.index)))
	server := httptest.NewServer(http.FileServer(http.Dir(r.path("repo"))))
	r.t.Cleanup(server.Close)
	r.write("etc/apt/sources.list", source(server.URL))
	return server.URL
}

func source(url string) string { return "deb [trusted=yes] " + url + " ./\n" }
