#!/bin/sh
# Builds the disk of an emulated machine: Debian with its own kernel and NetworkManager, on a GPT
# disk whose swap partition is in fstab, as Debian's guided install leaves it. Its files have
# SELinux labels, which count only if the kernel is told so.
#
#   OUT           the directory that gets disk.raw, vmlinuz and initrd.img
#   DISTRIBUTION  such as bookworm
#   SOURCES       its sources.list
#   PACKAGES      those of the lab's box, separated by commas
set -eu
root=$OUT/rootfs

# The initrd needs only the drivers of the emulator's disk. That saves time here, and at each boot.
# shellcheck disable=SC2016 # mmdebstrap's shell expands $1
mmdebstrap --variant=minbase --mode=root --format=directory --quiet \
	--dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
	--setup-hook='mkdir -p "$1/etc/initramfs-tools/conf.d" "$1/usr/share/initramfs-tools/modules.d"' \
	--setup-hook='printf "MODULES=list\nRESUME=none\nCOMPRESSLEVEL=1\n" >"$1/etc/initramfs-tools/conf.d/lab"' \
	--setup-hook='printf "virtio_pci\nvirtio_blk\next4\ncrc32c\n" >"$1/usr/share/initramfs-tools/modules.d/lab"' \
	--include="$PACKAGES,linux-image-cloud-amd64,udev,zstd,network-manager,selinux-policy-default" \
	"$DISTRIBUTION" "$root" "$SOURCES"

chroot "$root" useradd --create-home --uid 1000 --shell /bin/bash vagrant
echo 'vagrant ALL=(ALL) NOPASSWD: ALL' >"$root/etc/sudoers.d/vagrant"
chmod 0440 "$root/etc/sudoers.d/vagrant"
rm -f "$root"/etc/ssh/ssh_host_* "$root"/etc/apt/sources.list "$root"/etc/apt/sources.list.d/* "$root/etc/resolv.conf" \
	"$root/etc/dpkg/dpkg.cfg.d/99mmdebstrap" "$root/var/lib/dbus/machine-id"
: >"$root/etc/machine-id"
printf 'HostKey /etc/ssh/ssh_host_ed25519_key\n' >"$root/etc/ssh/sshd_config.d/lab.conf"
printf '/dev/vda1 / ext4 defaults 0 0\n/dev/vda2 none swap sw 0 0\n' >"$root/etc/fstab"
sed -i 's/^SELINUX=.*/SELINUX=enforcing/' "$root/etc/selinux/config"

# The emulator attaches a second disk: a tar archive of the host's name, keys and address.
cat >"$root/etc/systemd/system/lab-identity.service" <<'UNIT'
[Unit]
Description=Take this host's name, keys and address, as cloud-init would
ConditionPathExists=!/etc/ha-lab
DefaultDependencies=no
After=systemd-remount-fs.service
Before=sysinit.target
[Service]
Type=oneshot
ExecStart=/bin/sh -ec 'tar --extract --no-same-owner --no-overwrite-dir --file /dev/vdb --directory /; \
  chown -R vagrant:vagrant /home/vagrant; restorecon -R /home/vagrant /etc/host* /etc/ssh /etc/NetworkManager; \
  hostname --file /etc/hostname; touch /etc/ha-lab'
[Install]
WantedBy=sysinit.target
UNIT
chroot "$root" systemctl enable ssh.service lab-identity.service

mv "$root"/boot/vmlinuz-* "$OUT/vmlinuz"
mv "$root"/boot/initrd.img-* "$OUT/initrd.img"
# setfiles reaches each file through /proc. The mount ends with its namespace.
unshare --pid --fork --mount-proc --root "$root" setfiles -F -e /proc /etc/selinux/default/contexts/files/file_contexts /

# Sizes in MiB. The file is sparse.
system=30000 swap=64
truncate --size "$((1 + system + swap + 1))M" "$OUT/disk.raw"
printf 'label: gpt\nstart=1MiB, size=%sMiB, type=linux\nsize=%sMiB, type=swap\n' "$system" "$swap" | sfdisk --quiet "$OUT/disk.raw"
mke2fs -q -t ext4 -N 200000 -E "offset=$((1 << 20)),assume_storage_prezeroed=1" -d "$root" "$OUT/disk.raw" "${system}M"
truncate --size "${swap}M" "$OUT/swap"
chmod 0600 "$OUT/swap"
mkswap --quiet "$OUT/swap"
dd if="$OUT/swap" of="$OUT/disk.raw" bs=1M seek="$((1 + system))" conv=notrunc,sparse status=none
rm -rf --one-file-system "$root" "$OUT/swap"
