# shellcheck shell=sh
# Renames staged files into place while their readers are stopped. The kubelet
# needs each of its *-current.pem to be a link, and keeps the older certificates beside it.
#
#	$1 a Restart   $2 the node's name
#	$3 $4 arguments that identify this host's etcd and API server   $5... the files
# shellcheck disable=SC2034 # stop_components.sh reads these variables

set -eu
how=$1 node=$2 etcd=$3 api=$4 grace=0
shift 4
[ "$how" != leave ] || grace=__API_SERVER_EXIT_POLLS__
case $how in
kubelet)
	trap 'systemctl start kubelet.service' EXIT
	systemctl stop kubelet.service
	;;
now | leave)
__STOP_COMPONENTS__
	;;
esac
for file; do
	staged=${file%/*}/.${file##*/}.ha-install
	case $file in *-current.pem)
		dated=${file%current.pem}$(date -u +%F-%H-%M-%S).pem
		mv -f -- "$staged" "$dated"
		ln -s -- "$dated" "$staged"
		;;
	esac
	mv -fT -- "$staged" "$file"
	sync -d -- "${file%/*}"
done
[ "$how" != nothing ] || exit 0
systemctl start kubelet.service
rm -f -- __RESTART_OWED_FILE__
