package sim

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/templates"
)

// checkTurn simulates systemd-run with the self-check of a timer's program.
func (h *Host) checkTurn(argv []string) error {
	check := []string{templates.BackupProgram, "backup", "turn", "--check", "--config", templates.BackupConfigPath}
	if slices.Contains(argv, templates.RenewalConfigPath) {
		check[1], check[5] = "certs", templates.RenewalConfigPath
	}
	if slices.Contains(argv, templates.AlertsConfigPath) {
		check[1], check[5] = "alerts", templates.AlertsConfigPath
	}
	proves := argv[len(argv)-1] != "--skip-destinations"
	if !proves {
		check = append(check, "--skip-destinations")
	}
	options, command := argv[:max(0, len(argv)-len(check))], argv[max(0, len(argv)-len(check)):]
	says := ""
	switch _, configured := h.Files[check[5]]; {
	case !slices.Equal(command, check) || !slices.Contains(options, "--service-type=oneshot"):
		return h.unknown(argv)
	case h.Files[templates.BackupProgram].Mode.Perm() != 0o755:
		return h.failure(argv, 1, "Failed to find executable "+templates.BackupProgram)
	case h.enforces() && !strings.Contains(strings.Join(options, " "), "chcon -t bin_t "+templates.BackupProgram):
		says = "dial tcp 127.0.0.1:2379: connect: permission denied"
	case !configured:
		says = "no such file or directory"
	case !h.etcdProcess():
		says = "etcd does not answer"
	case proves && check[1] != "certs" && h.DestinationsSay != "":
		says = h.DestinationsSay
	default:
		return nil
	}
	for _, option := range options {
		if file, is := strings.CutPrefix(option, "--property=StandardError=file:"); is {
			h.Put(file, 0o600, says+"\n")
		}
	}
	return h.failure(argv, 1, "")
}

func (h *Host) enforces() bool { return string(h.Files["/sys/fs/selinux/enforce"].Content) == "1" }

// Schedule answers read/schedule_status.sh, whose arguments are the configuration, the state and the timer.
func (h *Host) Schedule(args []string) []byte {
	config, there := h.Files[args[0]]
	if !there {
		return nil
	}
	timer := "inactive"
	if h.active(args[2]) {
		timer = "active"
	}
	text := fmt.Sprintf("config=%s\ntimer=%s\nresult=success\n", strings.ReplaceAll(string(config.Content), "\n", ""), timer)
	if state, there := h.Files[args[1]]; there {
		text += "state=" + string(state.Content) + "\n"
	}
	return []byte(text)
}
