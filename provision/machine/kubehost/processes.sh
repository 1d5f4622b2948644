# shellcheck shell=sh
# Defines the shell function "processes NAME ARGUMENT", which prints PIDs.
# It matches the name (first 15 characters) and an argument with this host's address,
# because a workload may run another etcd here.

processes() {
	for p in /proc/[0-9]*; do
		if { read -r name <"$p/comm"; } 2>/dev/null && [ "$name" = "$1" ] && tr '\0' '\n' <"$p/cmdline" | grep -qxF -e "$2"; then
			echo "${p#/proc/}"
		fi
	done
}
