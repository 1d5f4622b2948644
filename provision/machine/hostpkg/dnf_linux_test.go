package hostpkg

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/test/fake/rpmrepo"
)

// private runs its arguments with dnf's and rpm's state below the directory $0.
const private = `for d in var/cache var/log var/lib run etc/dnf; do mkdir -p "$0/$d" && mount --bind "$0/$d" "/$d" || exit; done
HOME=$0 exec "$@"`

// rpmRoot is a host that runs the real dnf and rpm. Its packages have no files.
type rpmRoot struct{ *root }

func newRPMRoot(t *testing.T, installed string) rpmRoot {
	r := rpmRoot{newRoot(t)}
	r.write("etc/dnf/dnf.conf", "[main]\nreposdir=/etc/dnf/repos\n")
	r.write("etc/dnf/vars/releasever", "9\n")
	if files := rpmrepo.Build(t, t.TempDir(), installed); len(files) > 0 {
		_, err := r.Query(t.Context(), append([]string{"rpm", "--install", "--nodeps"}, files...)...)
		must(t, err)
	}
	return r
}

func (r rpmRoot) Query(ctx context.Context, argv ...string) ([]byte, error) {
	return r.Run(ctx, host.Command{Argv: argv})
}

func (r rpmRoot) Run(ctx context.Context, c host.Command) ([]byte, error) {
	c.Argv = append([]string{"unshare", "--map-root-user", "--mount", "sh", "-c", private, r.dir}, c.Argv...)
	return r.root.Run(ctx, c)
}

func (r rpmRoot) files(packages string) (files []host.File) {
	for _, name := range rpmrepo.Build(r.t, r.path("repo"), packages) {
		files = append(files, host.File{Path: name})
	}
	return files
}

func (r rpmRoot) addRepository(name, url string) {
	r.write("etc/dnf/repos/"+name+".repo", fmt.Sprintf("[%s]\nname=%[1]s\nbaseurl=%s\ngpgcheck=0\n", name, url))
}

func (r rpmRoot) expect(err error, refusal, state string) {
	r.t.Helper()
	if (err == nil) != (refusal == "") || !strings.Contains(fmt.Sprint(err), refusal) {
		r.t.Errorf("error %v, want %q", err, refusal)
	}
	installed, err := installedRPMs(r.t.Context(), r)
	if got := strings.NewReplacer("map[", "", "]", "", ":0:", "=", "-1", "").Replace(fmt.Sprint(installed)); err != nil || got != state {
		r.t.Errorf("the host has %q (%v), want %q", got, err, state)
	}
}

const (
	oldSSH   = "openssl-libs 3.0.7 + openssh-server 1; Requires: openssl-libs"
	newSSH   = "openssl-libs 3.2.2 + openssh-server 2; Requires: openssl-libs"
	needsSSL = "app 1; Requires: openssl-libs >= 3.2"
)

func TestDnfLiftsSSHTogetherWithOpenSSL(t *testing.T) {
	t.Parallel()
	r := newRPMRoot(t, oldSSH)
	r.files("plain 1 + " + needsSSL + " + " + newSSH)
	rpmrepo.Index(t, r.path("repo"))
	r.addRepository("local", "file://"+r.path("repo"))
	r.expect(dnf{}.InstallFromRepositories(t.Context(), r, []string{"plain"}), "", "openssh-server=1 openssl-libs=3.0.7 plain=1")
	r.expect(dnf{}.InstallFromRepositories(t.Context(), r, []string{"app"}), "", "app=1 openssh-server=2 openssl-libs=3.2.2 plain=1")
}

func TestDnfInstallsFiles(t *testing.T) {
	const app, tool = "app 1; Requires: lib >= 2", "lib 1 + tool 1; Requires: lib = 1"
	for _, row := range []struct{ name, has, wanted, spare, state, refusal string }{
		{"a fitting library is kept", "lib 2", app, "lib 3", "app=1 lib=2", ""},
		{"only an old library is updated", "lib 1 + other 1", app, "other 2 + lib 2 + unused 1", "app=1 lib=2 other=1", ""},
		{"nothing is downgraded", "lib 3", "app 1; Requires: lib = 2", "lib 2", "lib=3", "does not fit"},
		{"an update would break a package", tool, app, "lib 2", "lib=1 tool=1", "tool-1-1"},
		{"sshd follows OpenSSL", oldSSH, needsSSL, newSSH, "app=1 openssh-server=2 openssl-libs=3.2.2", ""},
		{"a bundle without sshd would lock us out", oldSSH, needsSSL, "openssl-libs 3.2.2", "openssh-server=1 openssl-libs=3.0.7", "would stop the host's sshd"},
		{"sshd stays while OpenSSL does", oldSSH, "app 1", newSSH, "app=1 openssh-server=1 openssl-libs=3.0.7", ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			r := newRPMRoot(t, row.has)
			r.expect(dnf{}.InstallFiles(t.Context(), r, r.files(row.wanted), r.files(row.spare)), row.refusal, row.state)
		})
	}
}

func TestDnfUsesTheRepositoriesThatAnswer(t *testing.T) {
	t.Parallel()
	r := newRPMRoot(t, "old 1.9")
	r.files("app 1; Requires: lib; Recommends: more + lib 1 + more 1")
	rpmrepo.Index(t, r.path("repo"))
	server := httptest.NewServer(http.FileServer(http.Dir(r.path("repo"))))
	defer server.Close()
	for _, source := range []string{"dead", "live"} {
		r.addRepository(source, server.URL+strings.TrimSuffix("/"+source, "live"))
		if has, err := (dnf{}).HasRepositories(t.Context(), r); err != nil || has != (source == "live") {
			t.Errorf("with a %s repository: %t, %v", source, has, err)
		}
	}
	r.expect(dnf{}.InstallFromRepositories(t.Context(), r, []string{"app", "gone"}), "run: sudo dnf install app gone", "old=1.9")
	r.expect(dnf{}.InstallFromRepositories(t.Context(), r, []string{"app"}), "", "app=1 lib=1 old=1.9")
	older, err := dnf{}.Older(t.Context(), r, map[string]string{"old": "1.10-1", "app": "1-1", "absent": "1-1"})
	if err != nil || !slices.Equal(older, []string{"old"}) {
		t.Errorf("older: %q, %v", older, err)
	}
}

func TestDnfUpgradesKubernetesPastItsExcludes(t *testing.T) {
	t.Parallel()
	r := newRPMRoot(t, "kubeadm 1.35.4 + kubelet 1.35.4")
	r.files("kubeadm 1.36.3 + kubelet 1.36.3 + kubeadm 1.36.9 + kubelet 1.36.9")
	rpmrepo.Index(t, r.path("repo"))
	server := httptest.NewServer(http.StripPrefix("/core:/stable:/v1.36/rpm", http.FileServer(http.Dir(r.path("repo")))))
	defer server.Close()
	r.addRepository("kubernetes", server.URL+"/core:/stable:/v1.35/rpm/\nexclude=kubeadm kubelet")
	script := strings.ReplaceAll(dnfKubernetesScript, "/etc/yum.repos.d", "/etc/dnf/repos")
	for _, row := range []struct {
		mode                    Mode
		version, refusal, state string
	}{
		{Download, "1.36.3", "", "kubeadm=1.35.4 kubelet=1.35.4"},
		{Install, "1.36.4", "kubeadm-1.36.4", "kubeadm=1.35.4 kubelet=1.35.4"},
		{Install, "1.36.3", "", "kubeadm=1.36.3 kubelet=1.36.3"},
	} {
		_, err := r.Query(t.Context(), "sh", "-c", script, "sh", string(row.mode), row.version, "kubeadm", "kubelet")
		r.expect(err, row.refusal, row.state)
	}
	older, err := dnf{}.Older(t.Context(), r, map[string]string{"kubeadm": "1.36.3", "kubelet": "1.37.0"})
	if err != nil || !slices.Equal(older, []string{"kubelet"}) {
		t.Errorf("older: %q, %v", older, err)
	}
}
