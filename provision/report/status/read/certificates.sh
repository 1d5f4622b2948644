# shellcheck shell=sh
# Prints, in one round trip, the certificates in files, their
# modification times, and the start times of the processes that read them. Its arguments
# are "file=PATH" (PEM or kubeconfig) and "process=LABEL NAME ARGUMENT". Private keys
# never leave the host.
# shellcheck disable=SC2086 # lists are split into words on purpose

LC_ALL=C
export LC_ALL
__PROCESSES__
started() { shift 19; echo $((booted + $1 / ticks)); }
booted=$(sed -n -e 's/^btime //p' /proc/stat)
ticks=$(getconf CLK_TCK 2>/dev/null) || ticks=100
for arg; do
	value=${arg#*=}
	case $arg in
	file=*)
		[ -e "$value" ] || continue
		echo "file=$(stat -L -c %Y -- "$value") $value"
		sed -n -e '/^-----BEGIN CERTIFICATE-----/,/^-----END CERTIFICATE-----/p' -- "$value"
		sed -n -e 's/^ *client-certificate-data: *//p' -- "$value" | base64 -d
		echo # a file that was cut short ends without a newline
		;;
	process=*)
		label=${value%% *} rest=${value#* }
		for pid in $(processes "${rest%% *}" "${rest#* }"); do
			stat=$(cat "/proc/$pid/stat" 2>/dev/null) || continue
			echo "process=$(started ${stat##*) }) $label"
		done
		;;
	esac
done
