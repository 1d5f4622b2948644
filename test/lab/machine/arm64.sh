#!/bin/sh
# Builds the disk of the emulated arm64 machine: the lab's box with Debian's kernel and udev.
# Run it in a user and a mount namespace of its own. Usage: arm64.sh CUSTOMIZE.SH
#
#   OUT           the directory that gets disk.raw, vmlinuz and initrd.img
#   DISTRIBUTION  such as bookworm
#   SOURCES       its sources.list
#   PACKAGES      those of the lab's box, separated by commas
set -eu
customize=$1 root=$OUT/rootfs tools=$OUT/tools

# The packages' scripts run arm64 programs. Installing qemu-user-static would register it for the
# whole machine, so it is only unpacked, and registered in this namespace.
mkdir -p "$tools/binfmt"
mount -t binfmt_misc none "$tools/binfmt" || { echo "a user namespace has its own binfmt_misc since Linux 6.7" >&2; exit 1; }
(cd "$tools" && apt-get -qq -o APT::Sandbox::User=root download qemu-user-static && dpkg-deb --extract ./*.deb .)
sed "/^#/d; s|:/usr/|:$tools/usr/|" "$tools/usr/lib/binfmt.d/qemu-aarch64.conf" >"$tools/binfmt/register"

# shellcheck disable=SC2016 # mmdebstrap's shell expands $1
mmdebstrap --variant=minbase --mode=root --format=directory --quiet --architectures=arm64 --skip=check/qemu \
	--dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
	--setup-hook='mkdir -p "$1/etc/initramfs-tools/conf.d" "$1/usr/share/initramfs-tools/modules.d"' \
	--setup-hook='printf "MODULES=list\nRESUME=none\nCOMPRESSLEVEL=1\n" >"$1/etc/initramfs-tools/conf.d/lab"' \
	--setup-hook='printf "virtio_pci\nvirtio_blk\next4\ncrc32c\n" >"$1/usr/share/initramfs-tools/modules.d/lab"' \
	--include="$PACKAGES,linux-image-cloud-arm64,udev,zstd" \
	"$DISTRIBUTION" "$root" "$SOURCES"

sh "$customize" "$root"
rm -f "$root/etc/dpkg/dpkg.cfg.d/99mmdebstrap"
echo '/dev/vda / ext4 defaults 0 0' >"$root/etc/fstab"

# The emulator attaches a second disk: a tar archive of the host's name, keys and address.
cat >"$root/etc/systemd/system/lab-identity.service" <<'UNIT'
[Unit]
Description=Take this host's name, keys and address, as cloud-init would
ConditionPathExists=!/etc/ha-lab
DefaultDependencies=no
After=systemd-remount-fs.service
Before=sysinit.target systemd-networkd.service
[Service]
Type=oneshot
ExecStart=/bin/sh -ec 'tar --extract --no-same-owner --no-overwrite-dir --file /dev/vdb --directory /; \
  chown -R vagrant:vagrant /home/vagrant; hostname --file /etc/hostname; touch /etc/ha-lab'
[Install]
WantedBy=sysinit.target
UNIT
rm "$root"/etc/systemd/system/systemd-udev* # the masks; systemctl unmask overlooks them in a root without /dev/null
chroot "$root" systemctl enable lab-identity.service systemd-networkd.service

mv "$root"/boot/vmlinuz-* "$OUT/vmlinuz"
mv "$root"/boot/initrd.img-* "$OUT/initrd.img"
mke2fs -q -t ext4 -N 200000 -E assume_storage_prezeroed=1 -d "$root" "$OUT/disk.raw" 30000M # the file is sparse
umount "$tools/binfmt"
rm -rf --one-file-system "$root" "$tools"
