package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"time"
)

// monitorSocket is where a machine's emulator takes commands.
const monitorSocket = "monitor"

// machineState asks the emulator, which outlives a shutdown of its machine.
func (l *Lab) machineState(ctx context.Context, name string) (State, error) {
	status, err := l.tellEmulator(ctx, name, "query-status")
	if status == "shutdown" {
		return StateStopped, err
	}
	return StateRunning, err
}

// startMachineAgain boots a machine that has powered itself off. Its disk is as it left it.
func (l *Lab) startMachineAgain(ctx context.Context, name string) error {
	if state, err := l.machineState(ctx, name); err != nil || state == StateRunning {
		return err
	}
	if _, err := l.tellEmulator(ctx, name, "system_reset"); err != nil {
		return err
	}
	return Await(ctx, name+" to be reset", time.Minute, func(ctx context.Context) error {
		_, err := l.tellEmulator(ctx, name, "cont")
		return err
	})
}

// tellEmulator sends one command of QEMU's machine protocol, and returns the status in its answer.
func (l *Lab) tellEmulator(ctx context.Context, name, command string) (status string, err error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", filepath.Join(l.machineDir(name), monitorSocket))
	if err != nil {
		return "", fmt.Errorf("lab: the emulator of %s: %w", name, err)
	}
	defer conn.Close()
	_, err = fmt.Fprintf(conn, `{"execute": "qmp_capabilities"} {"execute": %q, "id": "ours"}`, command)
	err = errors.Join(err, conn.SetDeadline(time.Now().Add(time.Minute)))
	var answer struct {
		ID     string
		Return struct{ Status string }
		Error  struct{ Desc string }
	}
	for messages := json.NewDecoder(conn); err == nil && answer.ID == ""; { // a greeting and events come between
		err = messages.Decode(&answer)
	}
	if answer.Error.Desc != "" {
		err = errors.New(answer.Error.Desc)
	}
	if err != nil {
		return "", fmt.Errorf("lab: %s for the emulator of %s: %w", command, name, err)
	}
	return answer.Return.Status, nil
}
