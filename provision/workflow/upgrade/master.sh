# shellcheck shell=sh
# Replaces everything that a master runs. It checks free space first:
# kubeadm overwrites certificates and manifests in place, and a full disk leaves them
# empty. Nothing stops until the new certificates and binaries are ready. The API server
# certificate is reissued, because a renewal keeps the old names. From then on a marker
# file shows that the upgrade is in progress. A killed script can leave a disk that
# looks untouched or finished, with a kubelet that nothing restarts.
#
#	$1 kubeadm's configuration   $2 the staging directory
#	$3 the node's name           $4 $5 arguments that identify this host's etcd and API server
#	$6 "restart" to restart the container runtime   $7 the mode for unpin
# shellcheck disable=SC2034 # stop_components.sh reads these variables

set -eu
kubeadm=kubeadm
for f in "$2"/usr/local/bin/kubeadm "$2"/usr/bin/kubeadm; do
	if [ -x "$f" ]; then kubeadm=$f; fi
done
__KEEP__
__UNPIN__
__STAGED__
named=/run/ha-install-names
rm -rf -- "$named"
mkdir -m 0700 -- "$named"
trap 'forget "$2"; rm -rf -- "$named"' EXIT
beside "$2"
__ROOM__
room /etc/kubernetes
room /var/lib/kubelet
"$kubeadm" certs renew all --config "$1"
cp -- __PKI_DIR__/ca.crt __PKI_DIR__/ca.key "$named"
sed "s|^certificatesDir: .*|certificatesDir: $named|" "$1" >"$named/config.yaml"
"$kubeadm" init phase certs apiserver --config "$named/config.yaml"
__MARK__
for f in apiserver.crt apiserver.key; do
	cp -- "$named/$f" __PKI_DIR__/$f.ha-install
	sync -d -- __PKI_DIR__/$f.ha-install
done
for f in apiserver.crt apiserver.key; do mv -f -- __PKI_DIR__/$f.ha-install __PKI_DIR__/$f; done
rm -rf -- "$named"
node=$3 etcd=$4 api=$5 grace=__API_SERVER_EXIT_POLLS__
__STOP_COMPONENTS__
settle "$2"
systemctl daemon-reload
if [ "$6" = restart ]; then systemctl restart containerd.service; fi
unpin "$1" "$7"
kubeadm init phase etcd local --config "$1"
kubeadm init phase control-plane all --config "$1"
kubeadm init phase kubelet-start --config "$1"
keep "$1" __SETTINGS_FILE__
rm -f -- __UPGRADE_MARKER_FILE__
