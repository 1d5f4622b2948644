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
		elif [ -n "$(find "$manifest" "$data" -cnewer "$(readlink "$log")" 2>/dev/null)" ]; then
			echo "outdated=yes"
		fi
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
	systemctl show --property LoadState,ActiveState,SubState "$1.service"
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
