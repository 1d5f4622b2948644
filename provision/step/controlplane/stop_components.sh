# shellcheck shell=sh
# Stops the kubelet and the four static pods; an exit trap restarts the
# kubelet. $api and $etcd are arguments that identify this host's API server and etcd. $grace
# limits the API server's graceful shutdown, in timing.Polls. Use 0 if it has no clients. A longer
# shutdown-delay-duration extends it.
#
# It releases the controller manager's and scheduler's leases, which they keep on exit.
# Failover then takes 2 s instead of 15 s, during which Services would miss pod changes.
# $node is the Node name; leases carry the hostname, which may differ.
# shellcheck disable=SC2154 # the including script sets the variables

trap 'systemctl start kubelet.service' EXIT
systemctl stop kubelet.service
__STOP_PROCESS__
__REFUSE_NEW__
__LONGER__
for p in $(processes kube-apiserver "$api"); do
	grace=$(longer "$p" "$grace")
	refuse_new "$p"
done
ends kube-apiserver "$api" TERM "$grace"
ends kube-apiserver "$api" KILL
ends kube-controller --kubeconfig=/etc/kubernetes/controller-manager.conf TERM
ends kube-scheduler --kubeconfig=/etc/kubernetes/scheduler.conf TERM
if [ "$grace" != 0 ] && command -v kubectl >/dev/null; then
	for lease in kube-controller-manager kube-scheduler; do
		holder=$(kubectl --kubeconfig /etc/kubernetes/admin.conf --namespace kube-system get lease "$lease" \
			--output 'jsonpath={.spec.holderIdentity}' --request-timeout=5s) || continue
		case $holder in
		"$node"_* | "$(uname -n)"_*) kubectl --kubeconfig /etc/kubernetes/admin.conf --namespace kube-system patch lease "$lease" --type json --request-timeout=5s \
			--patch '[{"op":"test","path":"/spec/holderIdentity","value":"'"$holder"'"},{"op":"replace","path":"/spec/holderIdentity","value":""}]' || true ;;
		esac
	done
	kubectl --kubeconfig /etc/kubernetes/admin.conf --namespace kube-system delete pod \
		"etcd-$node" "kube-apiserver-$node" "kube-controller-manager-$node" "kube-scheduler-$node" \
		--grace-period=0 --force --wait=false --ignore-not-found --request-timeout=5s || true
fi
stop_etcd "$etcd"
