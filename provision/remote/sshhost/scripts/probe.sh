# shellcheck shell=sh
# What connecting wants to know. Always ends with 0.
echo ha-install-probe
echo "uid=$(id -u)"
printf boot=
boot || echo
# shellcheck disable=SC2046 # one argument for each field
set -- $(uname -rm)
echo "kernel=$1"
echo "arch=$2"
for f in /usr/lib/openssh/sftp-server /usr/libexec/openssh/sftp-server /usr/lib/ssh/sftp-server \
	/usr/libexec/sftp-server; do
	if [ -x "$f" ]; then
		echo "sftp=$f"
		break
	fi
done
exit 0
