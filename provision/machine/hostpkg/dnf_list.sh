# shellcheck shell=sh
# Prints the packages that have an update. check-update exits 100 if it lists any, each as NAME.ARCH.

list=$(dnf --quiet check-update </dev/null) || [ $? = 100 ] || exit 1
echo "$list" | awk '/^Obsoleting/ { exit } /^[^ ]/ && sub(/\.[^.]*$/, "", $1) { print $1 }'
