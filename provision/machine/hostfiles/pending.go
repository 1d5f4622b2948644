package hostfiles

import (
	"context"
	"path"
	"strings"

	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// PendingFile is the path of a phase's pending-reload record, which lists changed files until
// their daemons have reloaded. Without it, a run interrupted before the reload would look
// finished while the old configuration is still in effect.
func PendingFile(phaseName string) string { return path.Join(layout.StateDir, "owed", phaseName) }

// Pending returns the paths that differ, plus those with a reload pending from an earlier run.
func Pending(ctx context.Context, h host.Reader, phaseName string, files []host.File) ([]string, error) {
	differ, err := Differing(ctx, h, files)
	if err != nil {
		return nil, err
	}
	pending, err := system.ReadOptional(ctx, h, PendingFile(phaseName))
	return append(differ, strings.Fields(string(pending))...), err
}

// MarkPending records a pending reload for the files about to change and for others. It returns
// the recorded list.
func MarkPending(ctx context.Context, h host.Host, phaseName string, files []host.File, others ...string) ([]string, error) {
	changed, err := Pending(ctx, h, phaseName, files)
	if err != nil {
		return nil, err
	}
	changed = append(changed, others...)
	_, err = h.Upload(ctx, host.File{Path: PendingFile(phaseName), Mode: 0o600, Content: []byte(strings.Join(changed, "\n"))})
	return changed, err
}

// Activate runs the reload commands, then deletes the pending-reload record.
func Activate(ctx context.Context, h host.Host, phaseName string, commands ...[]string) error {
	return system.RunAll(ctx, h, append(commands, []string{"rm", "-f", PendingFile(phaseName)})...)
}
