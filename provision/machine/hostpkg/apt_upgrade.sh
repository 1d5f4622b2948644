# shellcheck shell=sh
# Installs all updates, and removes no package.

__APT_UNATTENDED__
dpkg --force-confold --configure --pending || true
get --with-new-pkgs --fix-broken upgrade
