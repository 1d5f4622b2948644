#!/bin/sh
# Runs inside the newcomer's machine: brings the lab up, and installs the balancers and one master.
set -eux
[ "$(stat --file-system --format %T /sys/fs/cgroup)" = cgroup2fs ]
aa-status --enabled
grep lxc-start /sys/kernel/security/apparmor/profiles

HA_INSTALL_LAB_BOOT_LIMIT=5m bin/lab up
# More nodes would starve each other under the emulator.
sed -E -e '/name: (cp-2|cp-3|w-1),/d' -e '/^    (mirror|trust):/d' \
	-e "s|^  software:.*|  software: {source: bundle, bundle: $PWD/bundle.tar}|" .lab/inventory.yaml >inventory.yaml
bin/ha-install apply --yes inventory.yaml # its last steps prove DNS and the pod network
set +x
echo 'newcomer: passed'
