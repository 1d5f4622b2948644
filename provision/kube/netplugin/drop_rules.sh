# shellcheck shell=sh
set -eu

# drop_rules deletes the iptables chains whose names match $1 and the jumps to them, and the host ports
# of the CNI network $2. It leaves all other rules in place, because kube-proxy may be writing its own.
drop_rules() {
	for program in iptables ip6tables; do
		command -v "$program-save" >/dev/null || continue
		"$program-save" 2>/dev/null | awk -v chain="^($1)" -v ports="dnat name: ..$2.. id" '
			/^\*/ { table = $0; jumps = flushes = deletions = "" }
			/^:/ && substr($1, 2) ~ chain { flushes = flushes "-F " substr($1, 2) "\n"; deletions = deletions "-X " substr($1, 2) "\n" }
			/^-A/ && $2 !~ chain && ($NF ~ chain || $0 ~ ports) { jumps = jumps "-D" substr($0, 3) "\n" }
			/^COMMIT/ && jumps flushes != "" { print table "\n" jumps flushes deletions "COMMIT" }
		' | "$program-restore" --wait --noflush
	done
}

drop_links() {
	for link; do
		if [ -e "/sys/class/net/$link" ]; then ip link delete "$link"; fi
	done
}
