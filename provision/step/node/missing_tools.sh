# shellcheck shell=sh
# Prints the arguments that are not found as commands.

for t; do command -v "$t" >/dev/null || echo "$t"; done
