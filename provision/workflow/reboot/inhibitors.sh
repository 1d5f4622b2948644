# shellcheck shell=sh
# inhibitors prints the programs that block a shutdown, as apt does while dpkg runs, and fails if there is none.
# From version 257 on, systemd refuses root too because of them. An earlier one would interrupt them.
inhibitors() {
	systemd-inhibit --list --no-legend --no-pager 2>/dev/null | grep -E '[ :]shutdown[ :].* block *$'
}

# await_inhibitors fails if one is left after $1 seconds.
await_inhibitors() {
	waited=0
	while inhibitors >/dev/null; do
		[ "$waited" -lt "$1" ] || return 1
		sleep 1
		waited=$((waited + 1))
	done
}
