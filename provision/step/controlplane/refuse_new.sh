# shellcheck shell=sh
# Defines "refuse_new PID". An API server without a shutdown delay closes its port
# at once, and drops the connections that it has not yet served. A balancer that we cannot drain
# retries only a refused connection. So the kernel refuses new ones from a second before the signal.
# A unit of its own holds the rule, and removes it even if this script is killed.

refuse_new() {
	flags=$(tr '\0' '\n' <"/proc/$1/cmdline") || return 0
	iptables=iptables
	if printf '%s\n' "$flags" | grep -q '^--advertise-address=.*:'; then iptables=ip6tables; fi
	iptables=$(command -v $iptables) || return 0
	if printf '%s\n' "$flags" | grep -q '^--shutdown-delay-duration=.*[1-9]'; then return; fi
	rule="INPUT -p tcp --syn --dport $(printf '%s\n' "$flags" | sed -n 's/^--secure-port=//p') -j REJECT --reject-with tcp-reset"
	systemd-run --quiet --collect --property "ExecStartPre=$iptables -w -I $rule" --property "ExecStopPost=$iptables -w -D $rule" sleep 5 || return 0
	sleep 1
}
