package verb

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/verb/approval"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/workflow/reboot"
)

const rebootHelp = `reboot reboots the named hosts, or all, one at a time: workers, masters, then
balancers. The VIP's holder goes last.

It drains each node, respecting disruption budgets. A master first leaves the
balancers and gives up etcd's leadership; quorum is checked before and after. A
balancer stops while another one serves, if there is one. The next host waits until this one
is back, its Node is ready, DNS and the pod network work on every node, and the
evicted workloads are as ready as before. reboot first rehearses the drains, and
refuses while a node other than the first is not ready; see --leave-out.

--if-needed skips a host unless it has a newer kernel, /run/reboot-required
exists, or needs-restarting asks for a reboot.

--os-upgrade first installs the distribution's updates, with apt or dnf, while the
host is out of service. It keeps holds and configuration files.

--script runs your script as root on each host in its turn, after those updates. It
gets HA_INSTALL_HOST and HA_INSTALL_ROLE. If it fails, the run stops before the reboot.

--window begins a host's turn only within that time, by this machine's clock and
time zone. Otherwise the run ends with code 19. A turn that has begun finishes.

A failure stops the run. Once all hosts answer again, a command with the same hosts
resumes it. It reboots no host twice, unless --os-upgrade finds updates for a host
that had its turn without that flag.`

type rebootFlags struct {
	task    approval.TaskFlags
	outage  outageFlags
	window  string
	script  string
	options reboot.Options
}

func newReboot() *cobra.Command {
	var f rebootFlags
	c := cli.HostArg(&cobra.Command{
		Use:   "reboot INVENTORY [HOST...]",
		Short: "Reboot hosts, one at a time",
		Long:  rebootHelp + "\n\n" + cli.InterruptHelp + "\n\n" + progress.EventHelp,
		Example: `  ha-install reboot inventory.yaml cp-2
  ha-install reboot --plan --if-needed inventory.yaml
  ha-install reboot --yes --os-upgrade --if-needed --window "Sat,Sun 02:00-05:00" inventory.yaml`,
	}, inventory.RoleControlPlane, inventory.RoleWorker, inventory.RoleLoadBalancer)
	c.Args, c.RunE = cli.UsageArgs(cobra.MinimumNArgs(1)), f.reboot
	f.task.Add(c)
	f.outage.add(c)
	flags := c.Flags()
	flags.BoolVar(&f.options.IfNeeded, "if-needed", false, "reboot only the hosts that need it")
	flags.BoolVar(&f.options.OSUpgrade, "os-upgrade", false, "install the distribution's updates first")
	flags.StringVar(&f.script, "script", "", "a `FILE` to run as root on each host while it is out of service")
	_ = c.MarkFlagFilename("script") // cannot fail: the flag exists
	flags.StringVar(&f.window, "window", "", `when a host's turn may begin: "22:00-04:00", "Sat,Sun 02:00-05:00"`)
	flags.DurationVar(&f.options.Timeout, "timeout", reboot.DefaultTimeout, "how long to wait for each host to come back")
	flags.DurationVar(&f.options.Drain.Timeout, "drain-timeout", cordon.DefaultDrainTimeout, "how long to wait for each node to drain")
	flags.BoolVar(&f.options.Drain.Force, "delete-unmanaged-pods", false, "also delete pods that no controller will recreate")
	addWorkloadFlags(c, &f.options.Workloads)
	addLeaveOutFlag(c, &f.options.Without)
	return c
}

func (f *rebootFlags) reboot(c *cobra.Command, args []string) (err error) {
	if f.options.Window, err = reboot.ParseWindow(f.window); err != nil {
		return &exitcode.UsageError{Err: fmt.Errorf("--window: %w", err)}
	}
	if min(f.options.Timeout, f.options.Drain.Timeout) < time.Second {
		return &exitcode.UsageError{Err: errors.New("--timeout and --drain-timeout need a second or more")}
	}
	if err := checkWorkloadFlags(f.options.Workloads); err != nil {
		return &exitcode.UsageError{Err: err}
	}
	if c.Flags().Changed("script") {
		if f.options.Script, err = readScript(f.script); err != nil {
			return &exitcode.UsageError{Err: fmt.Errorf("--script: %w", err)}
		}
	}
	cluster, base, err := cli.Load(c, args[0])
	if err != nil {
		return err
	}
	if f.options.Without, err = workersToLeaveOut(cluster, f.options.Without); err != nil {
		return err
	}
	for _, arg := range args[1:] {
		for name := range strings.SplitSeq(strings.ToLower(arg), ",") {
			if _, known := cluster.HostByName(name); !known {
				return &exitcode.UsageError{Err: fmt.Errorf("the inventory has no host %q; it has %s", name, strings.Join(inventory.HostNames(cluster.Spec.Hosts), ", "))}
			}
			if slices.Contains(f.options.Without, name) {
				return &exitcode.UsageError{Err: fmt.Errorf("%s is named both to reboot and in --leave-out", name)}
			}
			f.options.Hosts = append(f.options.Hosts, name)
		}
	}
	return f.outage.run(c, args, &f.task, approval.Task{Workflow: reboot.Workflow(f.options), Cluster: cluster, Base: base, Unchanged: "no host needs a reboot"})
}

// readScript returns a script as a kernel runs it, however an editor has saved it.
func readScript(file string) ([]byte, error) {
	text, err := usertext.ReadFile(file, usertext.Decode)
	if err == nil && !bytes.HasPrefix(text, []byte("#!")) {
		err = fmt.Errorf("%s must begin with its interpreter, such as #!/bin/sh", file)
	}
	return text, err
}
