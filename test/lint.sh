#!/usr/bin/env bash
# Runs vet and staticcheck on all code, and the other linters on what is new or changed since a commit:
#   lint.sh COMMIT [MODULE...]
set -euo pipefail
since=$1
shift

# need NAME VERSION PACKAGE puts a program on the PATH.
need() {
	local prefix=${HA_INSTALL_CACHE:-$HOME/.cache/ha-install}/$1-$2
	PATH=$prefix/bin:$PATH
	if [ -x "$prefix/bin/$1" ]; then
		return
	fi
	# Compiling it takes minutes, but conda-forge may lack the release.
	micromamba create -q -y -p "$prefix" -c conda-forge --no-deps "$1=$2" >/dev/null 2>&1 ||
		GOBIN=$prefix/bin go install "$3@v$2"
}
need golangci-lint 2.16.0 github.com/golangci/golangci-lint/v2/cmd/golangci-lint
need actionlint 1.7.12 github.com/rhysd/actionlint/cmd/actionlint

# Loading the dependencies is most of the work, so all linters share one pass. The second run reads its cache.
for module in . "$@"; do (
	cd "$module"
	golangci-lint run --new-from-rev "$since" ./...
	all=$(golangci-lint run --issues-exit-code 0 ./...)
	if grep -E '\((govet|staticcheck|unused|typecheck)\)$' <<<"$all"; then exit 1; fi
); done

actionlint
{
	git diff -z --name-only -M100% --diff-filter=AM "$since" -- '*.sh' .ci/run
	git ls-files -z --others --exclude-standard -- '*.sh'
} | xargs -0 -r shellcheck
