#!/bin/sh
# Writes a cluster's metrics for the node exporter's textfile collector.
#
#   write-metrics.sh INVENTORY FILE.prom
#
# After an error FILE.prom keeps its content, so the alert HaInstallStatusIsStale fires.
set -u
file=$2

ha-install status -o prometheus "$1" >"$file.new"
code=$?

# Exit codes 10 to 13 are verdicts about the cluster, and come with a full report.
case $code in
0 | 10 | 11 | 12 | 13) mv "$file.new" "$file" ;; # the collector must never read half a file
*) exit "$code" ;;
esac
