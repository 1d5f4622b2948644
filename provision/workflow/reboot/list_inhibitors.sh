# shellcheck shell=sh
# Prints the programs that block a host's shutdown, a line each.

__INHIBITORS__
inhibitors || true
