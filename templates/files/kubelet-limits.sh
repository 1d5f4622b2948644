# shellcheck shell=sh
# Written by ha-install: sizes the kubelet's limits by this host, at each start of the kubelet.
# Arguments: the environment file to write, then "reserve" and "processes" for the limits that are wanted.
# Without arguments it only sets the variables.
set -eu
least() { if [ "$1" -lt "$2" ]; then echo "$1"; else echo "$2"; fi; }

memory=$(($(sed -n 's/^MemTotal: *\([0-9]*\) kB/\1/p' /proc/meminfo) / 1024))
first=$(least "$memory" 16384)
reserved_memory=$(least $((192 + first / 20 + (memory - first) / 64)) $((memory / 4)))
reserved_cpu=$(least $((50 + 10 * $(nproc))) 500)
pids=$(least "$(cat /proc/sys/kernel/pid_max)" "$(cat /proc/sys/kernel/threads-max)")
reserved_pids=$(least 1000 $((pids / 10)))
pod_pids=$(least $((pids / 4)) 32768)

if [ $# -gt 0 ]; then
	file=$1 flags=$KUBELET_CONFIG_ARGS
	shift
	for limit; do
		case $limit in
		reserve) flags="$flags --system-reserved=cpu=${reserved_cpu}m,memory=${reserved_memory}Mi,pid=$reserved_pids" ;;
		processes) flags="$flags --pod-max-pids=$pod_pids" ;;
		esac
	done
	printf 'KUBELET_CONFIG_ARGS="%s"\n' "$flags" >"$file.new"
	mv -f -- "$file.new" "$file"
fi
