# shellcheck shell=sh
# Prints the most bytes that a process has read which has a file open whose path begins with $1.
# Page faults count too, because etcd's tools map the database.
most=0
for process in $(find /proc/[0-9]*/fd -lname "$1*" 2>/dev/null | cut -d / -f 3 | uniq); do
	bytes=$(sed -n 's/^\(rchar\|read_bytes\): //p' "/proc/$process/io" 2>/dev/null | sort -n | tail -n 1)
	if [ "${bytes:-0}" -gt "$most" ]; then most=$bytes; fi
done
echo "$most"
