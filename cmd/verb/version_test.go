package verb

import (
	"encoding/json"
	"runtime"
	"runtime/debug"
	"testing"
)

func TestVersion(t *testing.T) {
	for asked, want := range map[string]string{"--version": "ha-install version " + Version + "\n", "version": thisBuild.text()} {
		if code, out, _ := run(t, "", asked); code != 0 || out != want {
			t.Errorf("%s: exit code %d, %q", asked, code, out)
		}
	}
	var got buildVersions
	code, out, _ := run(t, "", "version", "-o", "json")
	if err := json.Unmarshal([]byte(out), &got); err != nil || code != 0 || got.Release != Version || got.Go != runtime.Version() {
		t.Errorf("exit code %d, %q, %v", code, out, err)
	}
}

func TestVersionText(t *testing.T) {
	got := describeBuild("v1.2.3", "", &debug.BuildInfo{GoVersion: "go1.26.8", Deps: []*debug.Module{
		{Path: "k8s.io/kubernetes", Version: "v1.37.3"},
		{Path: "k8s.io/client-go", Version: "v0.0.0", Replace: &debug.Module{Version: "v0.37.3"}},
		{Path: "go.etcd.io/etcd/client/v3", Version: "v3.7.0"},
	}}).text()
	want := "ha-install version v1.2.3\ncommit: unknown\ngo: go1.26.8\nplatform: " + runtime.GOOS + "/" + runtime.GOARCH +
		"\nkubeadm: v1.37.3\nclient-go: v0.37.3\netcd: v3.7.0\n"
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestVersionOfEachKindOfBuild(t *testing.T) {
	const pseudo = "v1.2.4-0.20060102150405-0123456789ab"
	for _, row := range []struct{ name, linkedRelease, linkedCommit, module, revision, release, commit string }{
		{"the linker wins", "v1.2.3-1-gabc", "abc", pseudo, "def", "v1.2.3-1-gabc", "abc"},
		{"go install of a tag", "", "", "v1.2.3", "", "v1.2.3", ""},
		{"go install of a commit", "", "", pseudo, "", pseudo, "0123456789ab"},
		{"go build in a checkout", "", "", pseudo, "def", pseudo, "def"},
		{"go build without git", "", "", "(devel)", "", "development", ""},
	} {
		got := describeBuild(row.linkedRelease, row.linkedCommit, &debug.BuildInfo{
			Main: debug.Module{Version: row.module}, Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: row.revision}},
		})
		if got.Release != row.release || got.Commit != row.commit {
			t.Errorf("%s: got %q at %q, want %q at %q", row.name, got.Release, got.Commit, row.release, row.commit)
		}
	}
}
