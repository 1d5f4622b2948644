#!/usr/bin/env bash
# Fails if code that compiled against the released commit would no longer compile:
#   apidiff.sh COMMIT
# Packages below test/ promise nothing.
set -euo pipefail
released=$1
module=$(go list -m)
apidiff() { go run golang.org/x/exp/cmd/apidiff@v0.0.0-20261211212107-2c960c75c82f "$@"; }

# The format of the export data depends on the release of Go.
exports=${HA_INSTALL_CACHE:-$HOME/.cache/ha-install}/api/$released-$(go env GOVERSION)
if [ ! -s "$exports" ]; then
	tree=$(mktemp -d)
	trap 'rm -rf "$tree"' EXIT
	git archive "$released" cmd inventory provision templates go.mod go.sum | tar -x -C "$tree"
	mkdir -p "$(dirname "$exports")"
	(cd "$tree" && apidiff -m -w "$exports.part" "$module")
	mv "$exports.part" "$exports"
fi

changes=$(apidiff -m -incompatible "$exports" "$module" 2>&1) || { echo "$changes" >&2; exit 1; }
# Scripts and help texts are constants. Code that names one compiles with any text.
if grep -v -e '^Ignoring internal package' -e ': value changed from "' -e '^$' <<<"$changes"; then
	echo "These exported names of $released no longer compile. Keep them, as deprecated wrappers if need be." >&2
	exit 1
fi
