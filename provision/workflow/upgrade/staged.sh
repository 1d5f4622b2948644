# shellcheck shell=sh
# Defines shell functions that take the staging directory. beside links
# each file next to its destination, settle renames it into place, and forget removes
# leftovers. Across file systems, beside copies and syncs file by file. Otherwise the
# renames would flush everything at once and stall other writers such as etcd: 8 s for
# 240 MB at 30 MB/s.
# shellcheck disable=SC3013 # dash and bash both have -ef

waiting() {
	[ ! -d "$1" ] || (cd "$1" && find . -type f) | while read -r f; do
		[ "$1/$f" -ef "/$f" ] || printf '%s\n' "$f"
	done
}
beside() {
	waiting "$1" | while read -r f; do
		ln -f -- "$1/$f" "/$f.ha-install" 2>/dev/null && continue
		cp -p -- "$1/$f" "/$f.ha-install"
		sync -d -- "/$f.ha-install"
	done
}
settle() { waiting "$1" | while read -r f; do mv -f -- "/$f.ha-install" "/$f"; done; }
forget() { waiting "$1" | while read -r f; do rm -f -- "/$f.ha-install"; done; }
