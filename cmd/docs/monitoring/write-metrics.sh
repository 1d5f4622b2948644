#!/bin/sh
# Writes a cluster's metrics for the node exporter's textfile collector. It needs jq.
#
#   write-metrics.sh INVENTORY FILE.prom
#
# After an error FILE.prom keeps its content, so the alert HaInstallStatusIsStale fires.
set -eu
file=$2

# Exit codes 10 to 13 are verdicts about the cluster, and come with a full report.
exit_unless_verdict() {
	case $1 in
	10 | 11 | 12 | 13) ;;
	*) exit "$1" ;;
	esac
}

ha-install status -o prometheus "$1" >"$file.new" || exit_unless_verdict $?

# Only the JSON says whether a master's last backup, or a copy of it, has failed.
json=$(ha-install status -o json "$1") || exit_unless_verdict $?
printf '%s\n' "$json" | jq -r '
	"# HELP ha_install_backup_failed Whether the timer, the last backup or a copy has failed on a master.",
	"# TYPE ha_install_backup_failed gauge",
	(.cluster as $cluster | .hosts[] | select(.schedule) | .name as $host | .schedule
		| (.error or .timer != "active" or (.result | . != "" and . != "success") or any(.sent.copies[]?; .error)) as $failed
		| "ha_install_backup_failed{cluster=\"\($cluster)\",host=\"\($host)\"} \(if $failed then 1 else 0 end)")
' >>"$file.new"

mv "$file.new" "$file" # the collector must never read half a file
