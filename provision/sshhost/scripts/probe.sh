# What connecting wants to know. Always ends with 0.
echo ha-install-probe
echo "uid=$(id -u)"
echo "boot=$(boot)"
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
