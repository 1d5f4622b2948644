# shellcheck shell=sh
# Prints the end of the logs of components. Reads only.
# Arguments: pod=NAME for a static pod of kube-system, unit=NAME for a systemd service.
LC_ALL=C
export LC_ALL

# A Go program's stack traces are longer than any tail, and would hide the line before them.
frames='^[^ ]+ ([^ ]+ [^ ]+ )?([[:space:]]|$|goroutine [0-9]|created by |[^ ]+\((0x|\{|\.\.\.|\)).*$|[a-z0-9]+ +0x[0-9a-f]+$)'

# klog writes an error of several lines between "err=<" and ">", indented like a stack trace.
unfold() {
	awk '
	held != "" && /^[^ ]+ [^ ]+ [^ ]+ [ \t]/ {
		sub(/^[^ ]+ [^ ]+ [^ ]+[ \t]+/, "")
		if ($0 != ">") held = held $0 " "
		next
	}
	held != "" { print held "\""; held = "" }
	sub(/ err=<$/, " err=\"") { held = $0; next }
	{ print }
	END { if (held != "") print held "\"" }'
}

quote() {
	unfold | grep -aEv "$frames" | tail -n "$1" | cut -c 1-2000 | sed 's/^/| /'
}

# The kubelet links the log of each container that it still keeps. The newest comes first.
static_logs() {
	# shellcheck disable=SC2012 # the kubelet makes these names
	ls -tL /var/log/containers/"$1"-*_kube-system_"$1"-*.log 2>/dev/null | while read -r log; do
		uid=$(readlink "$log")
		uid=${uid##*_}
		case ${uid%%/*} in
		*-*) ;; # a UUID: the pod is not static
		*) echo "$log" ;;
		esac
	done
}

# killed_for_memory tells whether the kernel has killed a process named $1 since the time $2. It knows 15 letters of a name.
killed_for_memory() {
	journalctl --quiet --no-pager --dmesg --since "$2" 2>/dev/null | grep -aq "Killed process [0-9]* ($(printf %.15s "$1"))"
}

# out_of_memory judges the container $2 of the component $1, whose log is $3. containerd misses some of the kernel's kills.
out_of_memory() {
	root=$(sed -n "s/^root *= *[\"']\(.*\)[\"'].*/\1/p" /etc/containerd/config.toml 2>/dev/null)
	case $(cat "${root:-/var/lib/containerd}/io.containerd.grpc.v1.cri/containers/$2/status" 2>/dev/null) in
	*'"Reason":"OOMKilled"'*) ;;
	*'"ExitCode":137'*) killed_for_memory "$1" "@$(date -r "$3" +%s)" ;;
	*) false ;;
	esac
}

pod() {
	manifest=/etc/kubernetes/manifests/$1.yaml
	data=$manifest
	[ "$1" != etcd ] || data=/var/lib/etcd/member
	[ ! -e "$manifest" ] || echo "installed=yes"
	static_logs "$1" | head -n 2 | while read -r log; do
		container=${log##*-}
		echo "run=$(readlink "$log")"
		if grep -qsF "${container%.log}" /proc/[0-9]*/cgroup; then
			echo "alive=yes"
		else
			[ -z "$(find "$manifest" "$data" -cnewer "$(readlink "$log")" 2>/dev/null)" ] || echo "outdated=yes"
			if out_of_memory "$1" "${container%.log}" "$log"; then echo "oom=yes"; fi
		fi
		[ "$1" != etcd ] || grep -aF '"slow fdatasync"' "$log" | tail -n 50 | cut -c 1-400 | sed 's/^/stall=/'
		echo "began=$(head -n 1 "$log" | cut -d ' ' -f 1)"
		echo "ended=$(date -r "$log" +%s.%N)"
		tail -c 524288 "$log" | quote 60
	done
	: "${kubelet_log=$(journalctl --quiet --no-pager --output short-unix --lines 300 --unit kubelet.service 2>/dev/null)}"
	printf '%s\n' "$kubelet_log" |
		grep -aE "Could not process manifest file.*/$1\.yaml|for ..$1.. with (ErrImage|ImagePull|InvalidImage|CreateContainer|RunContainer)|MountVolume.SetUp failed.* pod .?.$1-" |
		tail -n 1 | cut -c 1-2000 | sed 's/^/kubelet=/'
}

unit() {
	state=$(systemctl show --property LoadState,ActiveState,SubState,NRestarts "$1.service")
	printf '%s\n' "$state"
	case $state in *NRestarts=[1-9]*) # a busy daemon's own lines soon push these out of the tail below
		journalctl --quiet --no-pager --output short-unix --since -1h _PID=1 UNIT="$1.service" 2>/dev/null |
			grep -aE 'Main process exited|Failed with result|Scheduled restart' | tail -n 3 | sed 's/^/exit=/'
		if killed_for_memory "$1" -1h; then echo "killed=yes"; fi
		;;
	esac
	journalctl --quiet --no-pager --output short-unix --lines 600 --unit "$1.service" 2>/dev/null | quote 120
}

for arg; do
	echo "component=${arg#*=}"
	case $arg in
	pod=*) pod "${arg#*=}" ;;
	unit=*) unit "${arg#*=}" ;;
	esac
done
ss -Hltnp 2>/dev/null | head -n 500 | sed 's/^/listens=/'
echo "now=$(date +%s.%N)"
