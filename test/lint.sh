#!/usr/bin/env bash
# Runs golangci-lint and ShellCheck on what is new or changed since a commit:
#   lint.sh COMMIT
set -euo pipefail
since=$1
version=2.12.2
prefix=${HA_INSTALL_CACHE:-$HOME/.cache/ha-install}/golangci-lint-$version

if [ -x "$prefix/bin/golangci-lint" ]; then
	:
elif command -v micromamba >/dev/null; then # compiling it takes minutes
	micromamba create -q -y -p "$prefix" -c conda-forge "golangci-lint=$version" >/dev/null
else
	GOBIN=$prefix/bin go install "github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$version"
fi
"$prefix/bin/golangci-lint" run --new-from-rev "$since" ./...

{
	git diff -z --name-only --diff-filter=d "$since" -- '*.sh' .ci/run
	git ls-files -z --others --exclude-standard -- '*.sh'
} | xargs -0 -r shellcheck
