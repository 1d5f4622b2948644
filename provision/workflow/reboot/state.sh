# shellcheck shell=sh
# Prints the boot ID, and then why the host needs a reboot, if it does. $1 is a prefix
# for its paths. Kernels of another flavour, such as -rt or +debug, do not count as newer.

set -eu
cat /proc/sys/kernel/random/boot_id
running=$(uname -r)
flavour() { echo "$1" | sed -E 's/(el|deb)[0-9]+//; s/[-0-9._+]//g'; }
newest=$(for image in "$1"/boot/vmlinuz-[1-9]* "vmlinuz-$running"; do
	[ "$(flavour "${image##*vmlinuz-}")" != "$(flavour "$running")" ] || echo "${image##*vmlinuz-}"
done | sort -V | tail -n 1)
if [ "$newest" != "$running" ]; then
	echo "kernel $newest is installed, and $running runs"
elif [ -e "$1/run/reboot-required" ]; then
	echo "/run/reboot-required exists"
elif command -v needs-restarting >/dev/null && LC_ALL=C needs-restarting -r 2>/dev/null | grep -q '^Reboot is required'; then
	echo "needs-restarting asks for it"
fi
