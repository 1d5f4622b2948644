package distro

import (
	"strings"
	"testing"
)

func TestSources(t *testing.T) {
	const targets = "Debian\thttp://mirror.example/debian/\tbookworm\tmain\n" +
		"Debian\thttp://mirror.example/debian/\tbookworm\tmain\n" + // once for each architecture
		"Debian\thttp://mirror.example/debian/\tbookworm-updates\tmain\n" +
		"Debian\thttp://mirror.example/debian-security/\tbookworm-security\tmain\n" +
		"Docker\thttps://docker.example/\tbookworm\tstable\n" +
		"Debian\thttp://mirror.example/debian/\tsid\tmain\n"
	keyrings = map[string]string{"Debian": "/dev/null", "Ubuntu": "/nowhere"}
	got, err := sources(targets, "bookworm", "trixie")
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"deb [signed-by=/dev/null] http://mirror.example/debian/ trixie main",
		"deb [signed-by=/dev/null] http://mirror.example/debian/ trixie-updates main",
		"deb [signed-by=/dev/null] http://mirror.example/debian-security/ trixie-security main",
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	got, err = sources("Ubuntu\thttp://archive.example/ubuntu/\tnoble\tuniverse\n", "noble", "noble")
	if err != nil || len(got) != 1 || got[0] != "deb http://archive.example/ubuntu/ noble universe" {
		t.Errorf("%q, %v", got, err)
	}
	if _, err := sources("Docker\thttps://docker.example/\tbookworm\tstable\n", "bookworm", "trixie"); err == nil {
		t.Error("sources of somebody else are taken for the distribution's")
	}
}

func TestBundleName(t *testing.T) {
	if own, err := Own(); err != nil || BundleName("v1.36.3", "amd64", own) != BundleName("v1.36.3", "amd64") {
		t.Errorf("%q, %v: a bundle of this machine's distribution has two names", own, err)
	}
	for want, of := range map[string][]string{
		"ha-install-bundle-v1.36.3-amd64.tar":                nil,
		"ha-install-bundle-v1.36.3-amd64-bookworm-noble.tar": {"/etc/noble.sources", "bookworm"},
	} {
		if got := BundleName("v1.36.3", "amd64", of...); got != want {
			t.Errorf("%q is %q, want %q", of, got, want)
		}
	}
}
