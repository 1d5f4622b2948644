package system

import (
	"context"
	"fmt"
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

// Unit is the state of a systemd unit.
type Unit struct {
	Active   bool // or reloading
	Disabled bool // no boot starts it
}

// ReadUnits returns the state of each unit, in one round trip.
func ReadUnits(ctx context.Context, h host.Reader, names ...string) ([]Unit, error) {
	units := make([]Unit, len(names))
	if len(names) == 0 {
		return units, nil
	}
	out, err := h.Query(ctx, append([]string{"systemctl", "show", "--property", "ActiveState,UnitFileState"}, names...)...)
	if err != nil {
		return units, err
	}
	blocks := strings.Split(strings.TrimSpace(string(out)), "\n\n")
	if len(blocks) != len(names) {
		return units, fmt.Errorf("systemctl show describes %d of %d units", len(blocks), len(names))
	}
	for i, block := range blocks {
		has := func(lines ...string) bool {
			return slices.ContainsFunc(strings.Fields(block), func(line string) bool { return slices.Contains(lines, line) })
		}
		units[i] = Unit{has("ActiveState=active", "ActiveState=reloading"), has("UnitFileState=disabled", "UnitFileState=enabled-runtime", "UnitFileState=masked")}
	}
	return units, nil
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
