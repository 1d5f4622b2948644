#!/bin/sh
# Prints a task if Go has a newer patch than the toolchain of go.mod.
set -eu
cd "$(dirname "$0")/.."
ours=$(sed -n 's/^toolchain go//p' go.mod)
newest=$(go list -m -f '{{.Version}}' "go@${ours%.*}")
if [ "${newest##*.}" -gt "${ours##*.}" ]; then
	echo "- [ ] Go $newest; go.mod has $ours. Run: go mod edit -toolchain go$newest"
fi
