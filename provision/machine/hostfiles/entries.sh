# shellcheck shell=sh
# Lists a directory's entries, one path per line, except those already moved
# aside. It prints nothing for a missing directory.

for entry in "$1"/* "$1"/.[!.]*; do
	case $entry in *.ha-install-*) continue;; esac
	[ ! -e "$entry" ] || printf '%s\n' "$entry"
done
