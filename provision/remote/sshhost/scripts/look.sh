# shellcheck shell=sh
# Runs command lines in turn, and ends the output of each with the mark, its exit code, and the mark again.
# Arguments: mark, then the lines. Scripts run in subshells, which see these variables, so their names are unusual.
look_mark=$1
shift
for look_line; do
	eval "$look_line"
	printf %s "$look_mark" $? "$look_mark"
done
