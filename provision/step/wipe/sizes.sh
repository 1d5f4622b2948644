# shellcheck shell=sh
# Prints the size and the relative path of each file below the directory $1, if that exists.

[ ! -d "$1" ] || find "$1/" -type f -printf '%s %P\n'
