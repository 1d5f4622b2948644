#!/bin/sh
# go.sh DIRECTORY: sees to it that there is a Go which can get the one that go.mod
# wants. Where there is none, or one from before 1.21, go.mod's comes as a module,
# verified as every module is, by the distribution's Go, and DIRECTORY/go leads to it.
set -eu
cd "$(dirname "$0")/.."
fetches() { go version 2>/dev/null | grep -qE ' go(1\.(2[1-9]|[3-9][0-9])|[2-9])'; }
fetches && exit 0
command -v go >/dev/null || ./test/deps.sh go
fetches && exit 0

wanted=$(sed -n 's/^toolchain go//p' go.mod)
toolchain=golang.org/toolchain@v0.0.1-go$wanted.linux-$(dpkg --print-architecture)
echo "installing Go $wanted in $1"
mkdir -p "$1"
modules=$(cd "$1" && pwd)/toolchain
(cd / && GOFLAGS=-modcacherw GOMODCACHE=$modules go mod download "$toolchain")
chmod -R a+x "$modules/$toolchain/bin" "$modules/$toolchain/pkg/tool" # modules keep no modes
ln -sfn "$modules/$toolchain" "$1/go"
