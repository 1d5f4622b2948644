package kubehost

// ProcessFunction defines the shell function "processes NAME ARGUMENT", which prints PIDs.
// It matches the name (first 15 characters) and an argument with this host's address,
// because a workload may run another etcd here.
const ProcessFunction = `processes() {
	for p in /proc/[0-9]*; do
		if { read -r name <"$p/comm"; } 2>/dev/null && [ "$name" = "$1" ] && tr '\0' '\n' <"$p/cmdline" | grep -qxF -e "$2"; then
			echo "${p#/proc/}"
		fi
	done
}
`

// HoldsFunction defines the shell function "holds PID", which succeeds if that etcd has
// the database in /var/lib/etcd open. An etcd keeps using data that was moved or deleted.
const HoldsFunction = `holds() {
	for f in "/proc/$1/fd"/*; do
		if [ "$f" -ef /var/lib/etcd/member/snap/db ]; then return 0; fi
	done
	return 1
}
`
