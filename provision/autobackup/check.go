package autobackup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/system"
	"github.com/ha-install/ha-install/templates"
)

// checkOutput gets what the check says. systemd-run's --pipe and --wait need D-Bus, which a host may lack.
const checkOutput = "/run/hainstall-backup-check.out"

// checkCommand has systemd start the program's own check, which reads from etcd. Over SSH, SELinux
// would confine the program less than under its timer. The properties are those of the service that
// decide what the program may do.
func checkCommand(labelled bool) []string {
	argv := []string{
		"systemd-run", "--quiet", "--collect", "--service-type=oneshot", "--description=Check of ha-install's scheduled backups",
		"--property=NoNewPrivileges=yes", "--property=UMask=0077", "--property=TimeoutStartSec=300", "--property=StandardError=file:" + checkOutput,
	}
	if labelled {
		argv = append(argv, "--property=ExecStartPre=-/usr/bin/chcon -t bin_t "+templates.BackupProgram)
	}
	return slices.Concat(argv, []string{templates.BackupProgram, "backup", "turn", "--check", "--config", templates.BackupConfigPath})
}

// checkProgram tests whether a master can run scheduled backups.
func checkProgram(ctx context.Context, h host.Host, labelled bool) error {
	clean := []string{"rm", "-f", checkOutput}
	err := system.RunAll(ctx, h, clean, checkCommand(labelled), clean)
	failed, ran := errors.AsType[*host.RunError](err)
	if !ran || failed.Argv[0] == clean[0] {
		return err
	}
	said, _ := h.ReadFile(ctx, checkOutput) // systemd may have failed before it made the file
	explained := *failed
	explained.Argv = []string{templates.BackupProgram, "backup", "turn", "--check"}
	if explained.Stderr = strings.TrimSpace(failed.Stderr + "\n" + string(said)); explained.Stderr == "" {
		explained.Stderr = "systemd could not start it; see there: journalctl -n 20"
	}
	return errors.Join(fmt.Errorf("the uploaded program cannot run scheduled backups on this host: %w", &explained), system.RunAll(ctx, h, clean))
}
