//go:build e2e

package main

import "testing"

// TestGoInstall fails on a replace directive, on a file that a module zip cannot hold, and
// on a Kubernetes staging module that go.mod leaves at v0.0.0.
func TestGoInstall(t *testing.T) {
	repository, dir := clone(t), t.TempDir()
	// The user's module cache serves the dependencies, and never sees the made-up tag.
	// Stamping would record the tag there.
	sh(t, repository, "go mod graph; go list -buildvcs=false -deps ./cmd/ha-install")
	dependencies := "file://" + sh(t, repository, "go env GOMODCACHE") + "/cache/download"
	for name, value := range map[string]string{
		"GOMODCACHE": dir + "/modules", "GOFLAGS": "-trimpath -modcacherw", "CGO_ENABLED": "0",
		"GOSUMDB": "off", "GOTOOLCHAIN": "local", "GIT_ALLOW_PROTOCOL": "file",
	} {
		t.Setenv(name, value)
	}

	t.Log("from git")
	checkVersion(t, sh(t, dir, `export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0="url.file://$4.insteadOf" GIT_CONFIG_VALUE_0="https://$1"
		GOBIN="$PWD/from-git" GOPRIVATE="$1" GOPROXY="$3" go install -ldflags=-s "$1/cmd/ha-install@$2" 2>log || { cat log; false; }
		from-git/ha-install version`, module, tag, dependencies, repository))

	t.Log("from a proxy, which serves the zip that Go made from git")
	checkVersion(t, sh(t, dir, `mkdir -p "proxy/$1"; mv "modules/cache/download/$1/@v" "proxy/$1"; rm -r modules/cache/vcs "modules/$1@$2"
		GOBIN="$PWD/from-proxy" GONOPROXY=none GOPROXY="file://$PWD/proxy,$3" go install -ldflags=-s "$1/cmd/ha-install@$2"
		from-proxy/ha-install version`, module, tag, dependencies))
}
