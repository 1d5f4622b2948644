# shellcheck shell=sh
# Prints the files that have our header. Its arguments are patterns.
# shellcheck disable=SC2048,SC2086 # the patterns are expanded here

grep -ls '^__HEADER__' -- $* </dev/null; exit 0
