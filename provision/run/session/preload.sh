# shellcheck shell=sh
# Reads a file from start to end, so that the page cache has it. It gives up after two minutes.
# Arguments: the file.
file=$1
exec timeout 120 cat -- "$file" >/dev/null
