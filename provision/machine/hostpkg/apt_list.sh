# shellcheck shell=sh
# Prints the packages that apt_upgrade.sh would change.

__APT_UNATTENDED__
plan=$(get --simulate --with-new-pkgs --fix-broken upgrade)
echo "$plan" | awk '/^(Inst|Conf) / && !seen[$2]++ { print $2 }'
