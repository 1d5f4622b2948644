# shellcheck shell=sh
# Runs apt-get with its arguments.

# apt explains unmet dependencies on standard output.
exec apt-get --quiet --yes -o Dpkg::Use-Pty=false -o Dpkg::Options::=--force-confold "$@" </dev/null >&2
