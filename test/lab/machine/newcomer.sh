#!/bin/sh
# Builds the disk of a newcomer's machine: Debian 13 with its own kernel, AppArmor, and the packages that
# make demo installs. Usage: newcomer.sh DEPS.SH, with OUT, DISTRIBUTION and SOURCES as for build.sh.
set -eu
root=$OUT/rootfs

# shellcheck disable=SC2016 # mmdebstrap's shell expands $1
mmdebstrap --variant=important --mode=root --format=directory --quiet --dpkgopt=force-unsafe-io \
	--setup-hook='mkdir -p "$1/etc/initramfs-tools/conf.d" "$1/usr/share/initramfs-tools/modules.d"' \
	--setup-hook='printf "MODULES=list\nRESUME=none\nCOMPRESSLEVEL=1\n" >"$1/etc/initramfs-tools/conf.d/lab"' \
	--setup-hook='printf "virtio_pci\nvirtio_blk\next4\ncrc32c\n" >"$1/usr/share/initramfs-tools/modules.d/lab"' \
	--include=linux-image-cloud-amd64,apparmor,dbus,zstd \
	--customize-hook="copy-in '$1' /tmp" --customize-hook='chroot "$1" /tmp/deps.sh lab' \
	"$DISTRIBUTION" "$root" "$SOURCES"

echo newcomer >"$root/etc/hostname"
echo '127.0.0.1 localhost newcomer' >"$root/etc/hosts"
echo '/dev/vda / ext4 defaults 0 0' >"$root/etc/fstab"
# The emulator attaches a second disk: a tar archive of the files to try.
cat >"$root/etc/systemd/system/try.service" <<'UNIT'
[Unit]
After=multi-user.target
SuccessAction=poweroff-force
FailureAction=poweroff-force
[Service]
User=root
WorkingDirectory=/root
ExecStart=/bin/sh -ec 'tar --extract --file /dev/vdb; exec test/lab/machine/try.sh'
StandardOutput=file:/dev/ttyS0
[Install]
WantedBy=multi-user.target
UNIT
chroot "$root" systemctl enable try.service
chroot "$root" systemctl mask serial-getty@ttyS0.service

mv "$root"/boot/vmlinuz-* "$OUT/vmlinuz"
mv "$root"/boot/initrd.img-* "$OUT/initrd.img"
mke2fs -q -t ext4 -E assume_storage_prezeroed=1 -d "$root" "$OUT/disk.raw" 30G
rm -rf --one-file-system "$root"
