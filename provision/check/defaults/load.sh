# shellcheck shell=sh disable=SC2154 # the kubelet's own script sets the limits
# Prints one line: the limits that the kubelet would get, and what the host and its pods use now.

__LIMITS__
available=$(($(sed -n 's/^MemAvailable: *\([0-9]*\) kB/\1/p' /proc/meminfo) / 1024))

busiest=0
for pods in /sys/fs/cgroup/kubepods* /sys/fs/cgroup/pids/kubepods*; do
	for file in "$pods"/*pod????????[-_]*/pids.current "$pods"/*/*pod????????[-_]*/pids.current; do
		count=$(cat "$file" 2>/dev/null) || continue # the pod has ended
		[ "$count" -le "$busiest" ] || busiest=$count
	done
done

space=100 inodes=100
for directory in /var/lib/kubelet /var/lib/containerd; do
	[ -d "$directory" ] || directory=/var/lib
	read -r blocks blocks_free files files_free <<-END
		$(stat -f -c '%b %a %c %d' "$directory")
	END
	space=$(least "$space" $((100 * blocks_free / blocks)))
	[ "$files" = 0 ] || inodes=$(least "$inodes" $((100 * files_free / files)))
done
echo "$memory $reserved_memory $reserved_cpu $pod_pids $available $busiest $space $inodes"
