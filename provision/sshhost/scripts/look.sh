# shellcheck shell=sh
# Runs command lines in turn, and ends the output of each with the mark, its exit code, and the mark again.
# Arguments: mark, then the lines.
mark=$1
shift
for line; do
	eval "$line"
	printf %s "$mark" $? "$mark"
done
