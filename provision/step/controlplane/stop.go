package controlplane

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// StopProcessFunctions defines shell functions beside "processes".
var StopProcessFunctions = shell.Script(scripts, "controlplane/stop_process.sh", shell.Values{
	"PROCESSES":          kubehost.ProcessFunction,
	"PROCESS_EXIT_POLLS": timing.Polls(timing.ProcessExit),
	"POLL_SECONDS":       pollSeconds,
	"ETCD_EXIT_POLLS":    timing.Polls(timing.EtcdExit),
})

var refuseNewFunction = shell.Script(scripts, "controlplane/refuse_new.sh", nil)
var graceFunction = shell.Script(scripts, "controlplane/grace.sh", nil)

var longerGraceFunction = shell.Script(scripts, "controlplane/longer.sh", shell.Values{
	"SHUTDOWN_SECONDS": fmt.Sprint(int((timing.ShutdownDelay + timing.WatchDrain).Seconds())),
	"GRACE":            graceFunction,
	"POLLS_PER_SECOND": timing.Polls(time.Second),
})

var pollSeconds = fmt.Sprint(timing.ExitPoll.Seconds())

// StopComponentsScript stops the kubelet and the four static pods; an exit trap restarts the kubelet.
var StopComponentsScript = shell.Script(scripts, "controlplane/stop_components.sh", shell.Values{
	"STOP_PROCESS": StopProcessFunctions,
	"REFUSE_NEW":   refuseNewFunction,
	"LONGER":       longerGraceFunction,
})

var gracefulShutdownScript = shell.Script(scripts, "controlplane/graceful_shutdown.sh", shell.Values{
	"STOP_PROCESS":          StopProcessFunctions,
	"REFUSE_NEW":            refuseNewFunction,
	"LONGER":                longerGraceFunction,
	"API_SERVER_EXIT_POLLS": timing.Polls(timing.APIServerExit),
	"POLL_SECONDS":          pollSeconds,
})

// StepGracefulShutdown names the detached step that runs gracefulShutdownScript.
const StepGracefulShutdown = "apiserver-goodbye"

// ShutDownAPIServer runs gracefulShutdownScript on a master.
func ShutDownAPIServer(ctx context.Context, h host.Host, ih inventory.Host) error {
	return kubehost.RunStep(ctx, h, StepGracefulShutdown, phase.Sayer(ctx), "sh", "-c", gracefulShutdownScript, "sh", layout.APIArgument(ih))
}

// StartKubeletAfterFailure starts the kubelet if err comes from a failed step. A step that
// stopped the kubelet and was then killed cannot restart it.
func StartKubeletAfterFailure(ctx context.Context, h host.Host, err error) error {
	if !errors.As(err, new(*kubehost.StepError)) { // a step that is still running restarts the kubelet itself
		return err
	}
	return errors.Join(err, system.RunAll(ctx, h, []string{"systemctl", "start", "kubelet.service"}))
}
