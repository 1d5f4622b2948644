# shellcheck shell=sh
# Prints the command line of each etcd process.

for p in /proc/[0-9]*; do
	[ "$(cat "$p/comm" 2>/dev/null)" = etcd ] && tr '\0' ' ' <"$p/cmdline" && echo
done
exit 0
