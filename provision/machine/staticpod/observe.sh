#!/bin/sh
# Prints what a control plane node should run, and what it runs:
#
#   now SECONDS
#   manifest BASE64 PATH                 each file that the kubelet reads
#   process SECONDS CONTAINER BASE64     each process with a component's name: its start and command line
#   written SECONDS PATH                 each file that an API server reads only when it starts
#
# Processes may end while this runs, so it ignores what it cannot read.
manifest_dir=$1
LC_ALL=C
export LC_ALL

started() {
	shift 19
	echo $((booted + $1 / ticks))
}

booted=$(sed -n 's/^btime //p' /proc/stat)
ticks=$(getconf CLK_TCK 2>/dev/null) || ticks=100
echo "now $(date +%s)"

for file in "$manifest_dir"/*; do
	[ -f "$file" ] || continue
	printf 'manifest %s %s\n' "$(head -c 1048576 -- "$file" | base64 -w 0)" "$file"
done

for process in /proc/[0-9]*; do
	{ read -r name <"$process/comm"; } 2>/dev/null || continue
	case $name in
	etcd | kube-apiserver | kube-controller | kube-scheduler) ;;
	*) continue ;;
	esac
	{ read -r stat <"$process/stat"; } 2>/dev/null || continue
	container=$(sed -n 's/.*\([0-9a-f]\{64\}\).*/\1/p;T;q' "$process/cgroup" 2>/dev/null)
	# shellcheck disable=SC2086 # the fields of stat are the arguments
	echo "process $(started ${stat##*) }) ${container:--} $(base64 -w 0 "$process/cmdline" 2>/dev/null)"
	[ "$name" = kube-apiserver ] || continue
	sed -z -n -E 's/^--(audit-policy-file|audit-webhook-config-file|admission-control-config-file|encryption-provider-config)=//p' "$process/cmdline" 2>/dev/null |
		xargs -0 -r stat -L -c 'written %Y %n' -- 2>/dev/null
done
exit 0
