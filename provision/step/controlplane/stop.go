package controlplane

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// StopProcessFunctions defines shell functions beside "processes".
// "ends NAME ARGUMENT SIGNAL [POLLS]" signals a process and waits for it to exit, by
// default for timing.ProcessExit. "stop_etcd ARGUMENT" stops etcd, by force if need be.
var StopProcessFunctions = kubehost.ProcessFunction + `ends() {
	kill -s "$3" $(processes "$1" "$2") 2>/dev/null || return 0
	for _ in $(seq "${4:-` + timing.Polls(timing.ProcessExit) + `}"); do
		if [ -z "$(processes "$1" "$2")" ]; then return; fi
		` + sleepOnePoll + `
	done
}
stop_etcd() {
	ends etcd "$1" TERM ` + timing.Polls(timing.EtcdExit) + `
	ends etcd "$1" KILL
}
`

// refuseNewFunction defines "refuse_new PID". An API server without a shutdown delay closes its port
// at once, and drops the connections that it has not yet served. A balancer that we cannot drain
// retries only a refused connection. So the kernel refuses new ones from a second before the signal.
// A unit of its own holds the rule, and removes it even if this script is killed.
const refuseNewFunction = `refuse_new() {
	flags=$(tr '\0' '\n' <"/proc/$1/cmdline") || return 0
	iptables=iptables
	if printf '%s\n' "$flags" | grep -q '^--advertise-address=.*:'; then iptables=ip6tables; fi
	iptables=$(command -v $iptables) || return 0
	if printf '%s\n' "$flags" | grep -q '^--shutdown-delay-duration=.*[1-9]'; then return; fi
	rule="INPUT -p tcp --syn --dport $(printf '%s\n' "$flags" | sed -n 's/^--secure-port=//p') -j REJECT --reject-with tcp-reset"
	systemd-run --quiet --collect --property "ExecStartPre=$iptables -w -I $rule" --property "ExecStopPost=$iptables -w -D $rule" sleep 5 || return 0
	sleep 1
}
`

//go:embed grace.sh
var graceFunction string

// longerGraceFunction defines "longer PID POLLS". It prints POLLS, extended by as much as that API
// server's shutdown is longer than the usual one. A limit that is too short for any shutdown stays.
var longerGraceFunction = fmt.Sprintf("usual_shutdown=%d\n", int((timing.ShutdownDelay+timing.WatchDrain).Seconds())) + graceFunction +
	`longer() { echo $(($2 > 1 ? $2 + $(extra_seconds "$1") * ` + timing.Polls(time.Second) + ` : $2)); }
`

var sleepOnePoll = fmt.Sprint("sleep ", timing.ExitPoll.Seconds())

// StopComponentsScript stops the kubelet and the four static pods; an exit trap restarts the
// kubelet. $api and $etcd are arguments that identify this host's API server and etcd. $grace
// limits the API server's graceful shutdown, in timing.Polls. Use 0 if it has no clients. A longer
// shutdown-delay-duration extends it.
//
// It releases the controller manager's and scheduler's leases, which they keep on exit.
// Failover then takes 2 s instead of 15 s, during which Services would miss pod changes.
// $node is the Node name; leases carry the hostname, which may differ.
var StopComponentsScript = `trap 'systemctl start kubelet.service' EXIT
systemctl stop kubelet.service
` + StopProcessFunctions + refuseNewFunction + longerGraceFunction + `for p in $(processes kube-apiserver "$api"); do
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
`

// GracefulShutdownScript shuts the API server down gracefully, so its clients move while it can
// still answer. The kubelet starts a new one, which no balancer uses. $1 is an argument
// that identifies the process.
var GracefulShutdownScript = `set -eu
` + StopProcessFunctions + refuseNewFunction + longerGraceFunction + `old=$(processes kube-apiserver "$1")
[ -n "$old" ] || exit 0
grace=` + timing.Polls(timing.APIServerExit) + `
for p in $old; do
	grace=$(longer "$p" "$grace")
	refuse_new "$p"
done
kill -s TERM $old 2>/dev/null || exit 0
for _ in $(seq "$grace"); do
	left=
	for p in $old; do
		[ -d "/proc/$p" ] && left=$p
	done
	[ -n "$left" ] || exit 0
	` + sleepOnePoll + `
done
`

// StepGracefulShutdown names the detached step that runs GracefulShutdownScript.
const StepGracefulShutdown = "apiserver-goodbye"

// ShutDownAPIServer runs GracefulShutdownScript on a master.
func ShutDownAPIServer(ctx context.Context, h host.Host, ih inventory.Host) error {
	return kubehost.RunStep(ctx, h, StepGracefulShutdown, phase.Sayer(ctx), "sh", "-c", GracefulShutdownScript, "sh", layout.APIArgument(ih))
}

// StartKubeletAfterFailure starts the kubelet if err comes from a failed step. A step that
// stopped the kubelet and was then killed cannot restart it.
func StartKubeletAfterFailure(ctx context.Context, h host.Host, err error) error {
	if !errors.As(err, new(*kubehost.StepError)) { // a step that is still running restarts the kubelet itself
		return err
	}
	return errors.Join(err, system.RunAll(ctx, h, []string{"systemctl", "start", "kubelet.service"}))
}
