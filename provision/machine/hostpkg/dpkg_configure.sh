# shellcheck shell=sh
# Continues an interrupted dpkg.

exec dpkg --force-confold --configure --pending
