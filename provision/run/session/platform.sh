# shellcheck shell=sh
# Prints the machine, then os-release.

uname -m; cat /etc/os-release 2>/dev/null; exit 0
