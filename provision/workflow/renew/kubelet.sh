# shellcheck shell=sh
# Installs a kubelet's new client certificate, keeps the old one and restarts the
# kubelet. $1 is the certificate and key, $2 the kubelet's directory and $3 the timestamp for
# file names. $4 is "restart", or "try-restart" if a stopped kubelet must stay stopped.

set -eu
umask 077
mkdir -p -- "$2"
mv -f -- "$1" "$2/kubelet-client-$3.pem"
ln -sfn -- "$2/kubelet-client-$3.pem" "$2/kubelet-client-current.pem.ha-install"
mv -fT -- "$2/kubelet-client-current.pem.ha-install" "$2/kubelet-client-current.pem"
systemctl "$4" kubelet.service
