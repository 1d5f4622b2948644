# shellcheck shell=sh
# Prints the KiB that are free for containerd, and the KiB of its state without what was moved aside.
# The second line is missing if that takes too long to count.

root=$(sed -n -E "s/^root *= *[\"'](\/[^\"']+)[\"'].*/\1/p" /etc/containerd/config.toml 2>/dev/null)
root=${root:-/var/lib/containerd}
disk=$root
until [ -d "$disk" ]; do disk=$(dirname "$disk"); done
df -k --output=avail "$disk" | tail -n 1
timeout 60 du -s -k -x --exclude='*.ha-install-*' "$root/" 2>/dev/null | cut -f 1
