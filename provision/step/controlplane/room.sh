# shellcheck shell=sh
# Defines the shell function room DIRECTORY, which fails if less than
# preflight.StagingMB is free.

room() {
	need_kb=32768
	free=$(df -Pk -- "$1" | awk 'NR == 2 { print $4 }')
	if [ "$free" -lt "$need_kb" ]; then
		echo "no room: $free kB are free in $1, $need_kb are needed; nothing was exchanged" >&2
		exit 1
	fi
}
