# shellcheck shell=sh
# Defines shell functions beside "processes".
# "ends NAME ARGUMENT SIGNAL [POLLS]" signals a process and waits for it to exit, by
# default for timing.ProcessExit. "stop_etcd ARGUMENT" stops etcd, by force if need be.
# shellcheck disable=SC2046 # processes prints a list of PIDs

__PROCESSES__
ends() {
	kill -s "$3" $(processes "$1" "$2") 2>/dev/null || return 0
	for _ in $(seq "${4:-__PROCESS_EXIT_POLLS__}"); do
		if [ -z "$(processes "$1" "$2")" ]; then return; fi
		sleep __POLL_SECONDS__
	done
}
stop_etcd() {
	ends etcd "$1" TERM __ETCD_EXIT_POLLS__
	ends etcd "$1" KILL
}
