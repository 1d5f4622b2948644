#!/bin/sh
# The workload of the data path check and of drills. It needs BusyBox; see bundle.PurposeProbe.
#   echo              serve the host name on port 8080; look up $LOOKUP all the time, if set
#   echo get URL...   ask all URLs until each has answered
#   echo once URL     ask once
root=/dev/shm/echo # in memory, so a slow disk does not look like a slow lookup
patience=5         # seconds for one request
enough=2000        # hundredths of a second for all attempts; a new Service takes a moment

clock() { # sets now, in hundredths of a second
	read -r now _ </proc/uptime
	now=$((${now%.*} * 100 + 1${now#*.} - 100))
}

once() {
	if answer=$({ timeout $patience wget -q -Y off -O - "$1"; } 2>&1); then
		printf '%s\n' "$answer"
		return
	fi
	case $answer in
	'wget: '*) answer=${answer#wget: } ;;
	*) answer="no answer within ${patience}s" ;;
	esac
	printf 'echo: Get "%s": %s\n' "$1" "$answer"
	return 1
}

persist() {
	clock
	end=$((now + enough))
	until said=$(once "$1"); do
		clock
		[ $now -lt $end ] || { printf '%s\n' "$said" >&2; return 1; }
		usleep 300000
	done
}

get() {
	for url; do
		persist "$url" &
		asking="$asking $!"
	done
	for pid in $asking; do wait "$pid" || failed=1; done
	return "${failed:-0}"
}

# A lookup that takes more than a second counts as failed.
look_up() {
	while usleep 100000; do
		clock
		began=$now
		if said=$(nslookup -type=a -timeout=1 -retry=1 "$LOOKUP" 2>&1) && [ "${said#*Name:}" != "$said" ]; then
			said=
		else
			said="lookup $LOOKUP: ${said##*
}"
		fi
		clock
		printf '%s %s\n' $((now - began)) "$said" >>$root/lookups
	done
}

# Prints the counts since the last request, in the JSON form of drill.Lookups.
tally() {
	: >>$root/lookups
	mv $root/lookups $root/counted
	printf 'Content-Type: application/json\r\n\r\n'
	awk '$1 > slowest { slowest = $1 }
		NF > 1 { failed++; $1 = ""; last = substr($0, 2); gsub(/["\\]/, "", last) }
		END { printf "{\"total\":%d,\"failed\":%d,\"slowestSeconds\":%.2f,\"lastFailure\":\"%s\"}\n", NR, failed, slowest / 100, last }' $root/counted
}

serve() {
	mkdir -p $root/cgi-bin && hostname >$root/index.html || exit
	if [ -n "$LOOKUP" ]; then
		ln -sf "$0" $root/cgi-bin/lookups
		look_up &
	fi
	trap 'exit 0' INT TERM # process 1 ignores signals that it does not handle
	httpd -f -p 8080 -h $root &
	wait $!
}

case ${REQUEST_METHOD:-$1} in
'') serve ;;
POST) tally ;;
get | once) "$@" ;;
*) echo 'usage: echo [get URL... | once URL]' >&2 && exit 2 ;;
esac
