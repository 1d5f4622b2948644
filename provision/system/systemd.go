package system

import (
	"context"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/host"
)

// RunAll runs commands one after the other and stops at the first that fails.
func RunAll(ctx context.Context, h host.Host, commands ...[]string) error {
	for _, argv := range commands {
		if _, err := h.Run(ctx, host.Command{Argv: argv}); err != nil {
			return err
		}
	}
	return nil
}

// UnitActive reports whether a systemd unit is active or reloading.
func UnitActive(ctx context.Context, h host.Reader, unit string) (bool, error) {
	out, err := h.Query(ctx, "systemctl", "show", "--property", "ActiveState", "--value", unit)
	state := strings.TrimSpace(string(out))
	return state == "active" || state == "reloading", err
}

// StopUnits stops or disables units. It skips those that an interrupted run never
// installed, because systemctl fails on unknown units.
func StopUnits(ctx context.Context, h host.Host, command []string, units ...string) error {
	for _, unit := range units {
		state, err := h.Query(ctx, "systemctl", "show", "--property", "LoadState", "--value", unit)
		if err != nil {
			return err
		}
		if strings.TrimSpace(string(state)) == "not-found" {
			continue
		}
		if err := RunAll(ctx, h, append(slices.Clone(command), unit)); err != nil {
			return err
		}
	}
	return nil
}
