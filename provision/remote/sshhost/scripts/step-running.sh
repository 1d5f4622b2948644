# shellcheck shell=sh
# running reports whether the unit $1 runs. A systemd that is busy, reloads or shuts down may not answer, which
# says nothing about the unit. So it is asked again, and the script fails if it stays silent.
running() {
	tries=0
	until state=$(systemctl show -p ActiveState --value -- "$1"); do
		[ $((tries += 1)) -lt 20 ] || exit 1
		sleep 1
	done
	case $state in
	active | activating | deactivating | reloading) return 0 ;;
	esac
	return 1
}
