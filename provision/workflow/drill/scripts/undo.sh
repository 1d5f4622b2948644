# shellcheck shell=sh
# Undoes whatever inject.sh has done, or a part of it.
dir=/run/ha-install-drill
chain=HA-INSTALL-DRILL
programs=iptables
if [ -e "$dir/ipv6" ]; then programs='iptables ip6tables'; fi
for program in $programs; do
	command -v "$program" >/dev/null || continue
	for hook in INPUT OUTPUT FORWARD; do
		while "$program" -w 5 -t mangle -D $hook -j $chain 2>/dev/null; do :; done
	done
	"$program" -w 5 -t mangle -F $chain 2>/dev/null && "$program" -w 5 -t mangle -X $chain
done
systemctl kill --signal=CONT kubelet.service 2>/dev/null
# Not waited for: a host that shuts down starts nothing any more.
if [ -e "$dir/units" ]; then xargs systemctl start --no-block <"$dir/units"; fi
rm -rf "$dir"
exit 0
