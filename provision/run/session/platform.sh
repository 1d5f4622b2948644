# shellcheck shell=sh
# Prints the machine and its memory in KiB, then os-release.

echo "$(uname -m) $(sed -n 's/^MemTotal: *\([0-9]*\) kB/\1/p' /proc/meminfo)"; cat /etc/os-release 2>/dev/null; exit 0
