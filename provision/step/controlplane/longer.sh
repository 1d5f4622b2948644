# shellcheck shell=sh
# Defines "longer PID POLLS". It prints POLLS, extended by as much as that API
# server's shutdown is longer than the usual one. A limit that is too short for any shutdown stays.
# shellcheck disable=SC2034 # grace.sh reads usual_shutdown

usual_shutdown=__SHUTDOWN_SECONDS__
__GRACE__
longer() { echo $(($2 > 1 ? $2 + $(extra_seconds "$1") * __POLLS_PER_SECOND__ : $2)); }
