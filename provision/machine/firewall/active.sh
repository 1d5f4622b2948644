# shellcheck shell=sh
# Prints the firewall that is in charge, if any, and the interface with the address $1.
# ufw's unit is active on every Ubuntu, so its setting decides.

if systemctl is-active --quiet firewalld.service; then echo firewalld
elif grep -qsi '^ENABLED=yes' /etc/ufw/ufw.conf && command -v ufw >/dev/null; then echo ufw
elif systemctl is-active --quiet nftables.service; then echo nftables
else exit 0
fi
ip -oneline address show to "$1"
