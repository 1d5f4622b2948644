# Container hosts share the kernel's boot ID; when their init began tells their boots apart.
boot() {
	both=$(cat /proc/sys/kernel/random/boot_id /proc/1/stat) || return 1
	set -- ${both##*) }
	echo "${both%%[!0-9a-f-]*}.${20}"
}

