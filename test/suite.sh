#!/usr/bin/env bash
# Runs the tests that need the lab. Host logs fill the end of the output, so
# this repeats the first lines of each innermost failed test after them.
set -uo pipefail
log=$(mktemp)
trap 'rm -f "$log"' EXIT
# The clients share their cores with the hosts, so they get the same timer slack: see lab/box/customize.sh.
echo 2000000 >/proc/self/timerslack_ns
GOGC=400 chrt --batch 0 go test -vet=off -ldflags=-s -tags e2e -count=1 -p 1 -v "$@" 2>&1 | tee "$log" && exit
echo "== what went wrong, once more"
sed -n 's/^ *--- FAIL: \([^ ]*\).*/\1/p' "$log" | sort -u | while read -r name; do
	grep -qE "^ *--- FAIL: ${name//\//\\/}/" "$log" || # an inner one says why
		awk -v name="$name" '/^=== (RUN|NAME) / { on = $3 == name } on && n++ < 40' "$log" | cut -c 1-600
done
grep -E 'requests failed, want none|etcd of .* meanwhile|the hypervisor took' "$log" | cut -c 1-300
grep -m 1 -A 40 '^panic:' "$log" | cut -c 1-600
exit 1
