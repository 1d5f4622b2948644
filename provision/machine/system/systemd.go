package system

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/remote/host"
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

// Running returns a step's Do that runs one command.
func Running(h host.Host, argv ...string) func(context.Context) error {
	return func(ctx context.Context) error { return RunAll(ctx, h, argv) }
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
	Missing  bool // it has no file
	// Restarts counts those by systemd itself, since somebody last started the unit.
	Restarts int
	Changed  time.Duration // when its state last changed, after the kernel's boot
}

const unitProperties = "ActiveState,UnitFileState,LoadState,NRestarts,StateChangeTimestampMonotonic"

// ReadUnits returns the state of each unit, in one round trip.
func ReadUnits(ctx context.Context, h host.Reader, names ...string) ([]Unit, error) {
	units := make([]Unit, len(names))
	if len(names) == 0 {
		return units, nil
	}
	out, err := h.Query(ctx, append([]string{"systemctl", "show", "--property", unitProperties}, names...)...)
	if err != nil {
		return units, err
	}
	blocks := strings.Split(strings.TrimSpace(string(out)), "\n\n")
	if len(blocks) != len(names) {
		return units, fmt.Errorf("systemctl show describes %d of %d units", len(blocks), len(names))
	}
	for i, block := range blocks {
		units[i] = parseUnit(block)
	}
	return units, nil
}

func parseUnit(block string) (u Unit) {
	for line := range strings.FieldsSeq(block) {
		switch key, value, _ := strings.Cut(line, "="); key {
		case "ActiveState":
			u.Active = value == "active" || value == "reloading"
		case "UnitFileState":
			u.Disabled = value == "disabled" || value == "enabled-runtime" || value == "masked"
		case "LoadState":
			u.Missing = value == "not-found"
		case "NRestarts":
			u.Restarts, _ = strconv.Atoi(value) // only services have it
		case "StateChangeTimestampMonotonic":
			u.Changed, _ = time.ParseDuration(value + "us") // it is 0 for a unit that never ran
		}
	}
	return u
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
