# shellcheck shell=sh
# Prints the zone of the source $1 or the interface $2, and then the running and
# the permanent rules, each after a line "==".
# shellcheck disable=SC2284 # "==" is a word to print

zone=$(firewall-cmd --get-zone-of-source="$1" 2>/dev/null) ||
	zone=$(firewall-cmd --get-zone-of-interface="$2" 2>/dev/null) ||
	zone=$(firewall-cmd --get-default-zone) || exit
echo "$zone"
for when in "" --permanent; do
	echo ==
	firewall-cmd $when --zone="$zone" --list-all && echo "trusted: $(firewall-cmd $when --zone=trusted --list-sources)" || exit
done
