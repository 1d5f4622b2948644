# Undoes whatever inject.sh has done, or a part of it.
dir=/run/ha-install-drill
chain=HA-INSTALL-DRILL
if command -v iptables >/dev/null; then
	for hook in INPUT OUTPUT FORWARD; do
		while iptables -w 5 -t mangle -D $hook -j $chain 2>/dev/null; do :; done
	done
	iptables -w 5 -t mangle -F $chain 2>/dev/null && iptables -w 5 -t mangle -X $chain
fi
systemctl kill --signal=CONT kubelet.service 2>/dev/null
# Not waited for: a host that shuts down starts nothing any more.
if [ -e "$dir/units" ]; then xargs systemctl start --no-block <"$dir/units"; fi
rm -rf "$dir"
exit 0
