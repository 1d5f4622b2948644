# shellcheck shell=sh

# extra_seconds PID prints by how many seconds that API server's flags make its graceful shutdown
# longer than ours do. $usual_shutdown is the length of ours.
extra_seconds() {
	tr '\0' '\n' <"/proc/$1/cmdline" | awk -F = -v usual="${usual_shutdown:?}" '
		BEGIN { unit["h"] = 3600; unit["m"] = 60; unit["s"] = 1; unit["ms"] = 0.001 }
		$1 == "--shutdown-delay-duration" || $1 == "--shutdown-watch-termination-grace-period" {
			seconds[$1] = 0
			for (rest = $2; match(rest, /[a-z]+/); rest = substr(rest, RSTART + RLENGTH))
				seconds[$1] += substr(rest, 1, RSTART - 1) * unit[substr(rest, RSTART, RLENGTH)]
		}
		END {
			for (flag in seconds) sum += seconds[flag]
			print (sum > usual ? int(sum - usual + 0.999) : 0)
		}'
}
