#!/bin/sh
# etcd's documented recovery on the last master, by an operator who never stops to think.
# Arguments: the master's name and its address.
set -eu
name=$1 peer=https://$2:2380 pki=/etc/kubernetes/pki/etcd
cd /var/lib/etcd

etcdctl --endpoints https://127.0.0.1:2379 --cacert $pki/ca.crt --cert $pki/healthcheck-client.crt --key $pki/healthcheck-client.key \
	snapshot save by-hand.db
etcdutl snapshot restore by-hand.db --data-dir by-hand --name "$name" --initial-cluster "$name=$peer" --initial-advertise-peer-urls "$peer" \
	--bump-revision 1000000000 --mark-compacted

# A kubelet that starts anew does not back off from the components that were killed.
systemctl stop kubelet
for component in kube-apiserver kube-controller kube-scheduler etcd; do
	pkill -KILL -x $component || true
done
while pgrep -x etcd >/dev/null; do sleep 0.1; done
mv member member.before
mv by-hand/member member
systemctl start kubelet
