package timers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
)

// checkOutput gets what the check says. systemd-run's --pipe and --wait need D-Bus, which a host may lack.
const checkOutput = "/run/hainstall-backup-check.out"

// selfCheck is a timer's job in the mode that only checks.
type selfCheck struct {
	job, verb, config string
	unit              string // what starts after the check
	flags             []string
	// warnsOfDestinations makes a destination that fails a warning, and not an error.
	warnsOfDestinations bool
}

// command has systemd start the program's own check, which reads from etcd. Over SSH, SELinux
// would confine the program less than under its timer. The properties are those of the service that
// decide what the program may do.
func (c selfCheck) command(labelled bool) []string {
	argv := []string{
		"systemd-run", "--quiet", "--collect", "--service-type=oneshot", "--description=Check of ha-install's " + c.job,
		"--property=NoNewPrivileges=yes", "--property=UMask=0077", "--property=TimeoutStartSec=300", "--property=StandardError=file:" + checkOutput,
	}
	if labelled {
		argv = append(argv, "--property=ExecStartPre=-/usr/bin/chcon -t bin_t "+templates.BackupProgram)
	}
	return slices.Concat(argv, []string{templates.BackupProgram, c.verb, "turn", "--check", "--config", c.config}, c.flags)
}

// backupCheckFor lets a destination fail only a run that sets up the inventory's own schedule. A repair must finish while
// the storage is down. The default schedule must not fail an inventory whose destinations only the operator can reach.
func backupCheckFor(k *node.Kit) selfCheck {
	b := k.Cluster.Spec.Backup
	_, bare := k.SplitByInService(k.Remaining(k.Cluster.ControlPlanes()))
	joinsMasters := k.Established && len(bare) > 0
	setsUp := k.Verb() == "backup schedule" || k.Verb() == "apply" && !joinsMasters
	c := selfCheck{job: "scheduled backups", unit: "backup timer", verb: "backup", config: templates.BackupConfigPath}
	c.warnsOfDestinations = len(b.Copies) > 0 && (!setsUp || b.ByDefault())
	return c
}

// run tests whether a master can do the job.
func (c selfCheck) run(ctx context.Context, h host.Host, labelled bool) error {
	err := c.runOnce(ctx, h, labelled)
	failed, ran := errors.AsType[*host.RunError](err)
	if !ran || !c.warnsOfDestinations {
		return err
	}
	c.flags = []string{"--skip-destinations"}
	if err := c.runOnce(ctx, h, labelled); err != nil {
		return err
	}
	phase.Tell(ctx, fmt.Sprintf("warning: the %s of %s starts, although its check has failed: %s", c.unit, h.Name(), failed.Stderr))
	return nil
}

func (c selfCheck) runOnce(ctx context.Context, h host.Host, labelled bool) error {
	clean := []string{"rm", "-f", checkOutput}
	err := system.RunAll(ctx, h, clean, c.command(labelled), clean)
	failed, ran := errors.AsType[*host.RunError](err)
	if !ran || failed.Argv[0] == clean[0] {
		return err
	}
	said, _ := h.ReadFile(ctx, checkOutput) // systemd may have failed before it made the file
	explained := *failed
	explained.Argv = []string{templates.BackupProgram, c.verb, "turn", "--check"}
	if explained.Stderr = strings.TrimSpace(failed.Stderr + "\n" + string(said)); explained.Stderr == "" {
		explained.Stderr = "systemd could not start it; see there: journalctl -n 20"
	}
	return errors.Join(fmt.Errorf("the uploaded program cannot run %s on this host: %w", c.job, &explained), system.RunAll(ctx, h, clean))
}
