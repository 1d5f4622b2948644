package main

import (
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParseSimulation(t *testing.T) {
	got := parseSimulation(`NOTE: This is only a simulation!
Inst libc6 (2.36-9 Debian:12.15/oldstable [amd64]) [gcc-12-base:amd64 ]
Inst conntrack (1:1.4.7-1+b2 Debian:12.15/oldstable, Debian-Security:12/oldstable-security [amd64])
Inst netbase (6.4 Debian:12.15/oldstable [all])
Conf libc6 (2.36-9 Debian:12.15/oldstable [amd64])
`)
	want := []deb{
		{name: "conntrack", version: "1:1.4.7-1+b2", arch: "amd64"},
		{name: "libc6", version: "2.36-9", arch: "amd64"},
		{name: "netbase", version: "6.4", arch: "all"},
	}
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(deb{})); diff != "" {
		t.Error(diff)
	}
}

// The error must name the unreachable source, not just the missing package.
func TestAptNamesTheUnreachableSource(t *testing.T) {
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	closed.Close()
	dir := t.TempDir()
	list := filepath.Join(dir, "sources.list")
	if err := os.WriteFile(list, []byte("deb http://"+closed.Addr().String()+"/debian bookworm main\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	a, err := newApt(dir, filepath.Join(dir, "debs"), t.Logf)
	if err != nil {
		t.Fatal(err)
	}
	a.options = []string{"-o", "Dir::Etc::sourcelist=" + list, "-o", "Dir::Etc::sourceparts=/dev/null", "-o", "Acquire::Retries=0"}
	if _, err := a.packages(t.Context(), false, []string{"iptables"}); err == nil || !strings.Contains(err.Error(), closed.Addr().String()) {
		t.Errorf("%v, want it to name %s", err, closed.Addr())
	}
}

func TestMergedRoot(t *testing.T) {
	if links := mergedRoot(map[string]bool{"lib/": true, "lib64/": true, "usr/lib/": true}); len(links) > 0 {
		t.Errorf("Debian 12 has these itself: %v", links)
	}
	if diff := cmp.Diff([]string{"lib", "lib64"}, mergedRoot(map[string]bool{"usr/lib/": true, "usr/lib64/": true})); diff != "" {
		t.Error(diff)
	}
}

func TestComponentFileNames(t *testing.T) {
	for _, c := range []struct {
		of   component
		want string
	}{
		{etcdComponent("v3.7.0"), "server etcdctl etcdutl"},
		{flannelComponent("v1"), "flannel install_conf"},
		{pauseComponent("1"), "pause"},
	} {
		if got := strings.Join(c.of.names(), " "); got != c.want {
			t.Errorf("%s builds %q, want %q", c.of.name, got, c.want)
		}
	}
}

func TestGeneratedModulesShareOurDependenciesWhereTheyFit(t *testing.T) {
	const (
		ours   = "module ours\n\ngo 1.27.0\n\ntoolchain go1.27.5\n\nrequire (\n\tgolang.org/x/net v0.58.0 // indirect\n\tk8s.io/kubernetes v1.37.3\n)\n"
		theirs = "require (\n\tk8s.io/api v0.0.0\n\tk8s.io/utils v0.0.0-20260626114624-be93311217bd\n)\n"
	)
	for _, row := range []struct {
		of           component
		theirs, want string
	}{
		{kubernetesComponent("v1.37.3"), theirs, "exclude k8s.io/api v0.0.0\nrequire golang.org/x/net v0.58.0\nrequire k8s.io/kubernetes v1.37.3\nrequire k8s.io/api v0.37.3\n"},
		{kubernetesComponent("v1.36.8"), theirs, "exclude k8s.io/api v0.0.0\nrequire k8s.io/kubernetes v1.36.8\nrequire k8s.io/api v0.36.8\n"},
		{corednsComponent("v1.14.6"), "", "require golang.org/x/net v0.58.0\nrequire github.com/coredns/coredns v1.14.6\n"},
	} {
		if got := goMod(row.of, ours, row.theirs); got != "module lab\n\ngo 1.27.0\ntoolchain go1.27.5\n\n"+row.want {
			t.Errorf("%s %s:\n%s\nwant:\n%s", row.of.name, row.of.version, got, row.want)
		}
	}
}

func TestPinnedComponentsHaveTheirModules(t *testing.T) {
	for _, p := range new(workshop).shared() {
		if mod, err := os.ReadFile(filepath.Join(p.name, "go.mod")); len(p.modules) == 0 && !strings.Contains(string(mod), " "+p.version) {
			t.Errorf("%s/go.mod does not pin %s (%v)", p.name, p.version, err)
		}
	}
}

// client-go takes minutes to compile, and any other version below it compiles it again.
func TestClientGoIsCompiledOnce(t *testing.T) {
	below := regexp.MustCompile(`(?m)^\t(k8s.io/(client-go|kube-openapi)|golang.org/x/(net|sys|text)|github.com/go-logr/logr|google.golang.org/protobuf) v\S+`)
	pins := func(dir string) []string {
		mod, err := os.ReadFile(filepath.Join(dir, "go.mod"))
		if err != nil {
			t.Fatal(err)
		}
		return slices.Sorted(slices.Values(below.FindAllString(string(mod), -1)))
	}
	if diff := cmp.Diff(pins("../../.."), pins("flannel")); diff != "" || len(pins("flannel")) != 7 {
		t.Errorf("`go get` our versions in flannel: %s", diff)
	}
}

func TestAComponentIsPublishedOnceForEachKey(t *testing.T) {
	t.Setenv("HA_INSTALL_CACHE", t.TempDir())
	w, err := openWorkshop(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer w.close()
	published := ""
	for _, key := range []string{"a", "a", "b", "b"} {
		if err := w.once("pause", key, func() error { published += key; return nil }); err != nil {
			t.Fatal(err)
		}
	}
	if published != "ab" {
		t.Errorf("published %q", published)
	}
}
