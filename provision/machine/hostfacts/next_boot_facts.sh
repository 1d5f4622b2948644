# shellcheck shell=sh
# Prints those facts that say what the next boot will do.

__NEXT_BOOT__
next_boot "$@"
