# shellcheck shell=sh
# Container hosts share the kernel's boot ID; when their init began tells their boots apart.
boot() {
	read -r boot_id </proc/sys/kernel/random/boot_id && read -r init_stat </proc/1/stat || return 1
	# shellcheck disable=SC2086 # one argument for each field
	set -- ${init_stat##*) }
	echo "$boot_id.${20}"
}

